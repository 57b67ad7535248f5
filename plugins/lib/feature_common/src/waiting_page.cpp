#include "tenon/feature/waiting_page.h"

#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

namespace tenon::feature {
namespace {

constexpr std::uint64_t kWaitingPageNs = 500'000'000;
constexpr std::int32_t kWaitingPageMax = 500;
constexpr std::size_t kWaitingCursorBytes = std::size_t{32} << 10;

std::string cursor_text(const WaitingPage::Cursor& cursor) {
  return fmt::format("[{}]", fmt::join(cursor, ","));
}

}  // namespace

bool is_waiting_retry(const proto::MessageView& message) {
  const auto target = proto::find_property(message.properties, proto::prop::kRealTopic);
  return target && target->starts_with(proto::kRetryPrefix);
}

WaitingPage::WaitingPage(Broker& broker, const Request& request)
    : clock_(broker),
      log_(broker.log()),
      request_(request.command),
      deadline_ns_(broker.mono_ns() + kWaitingPageNs),
      room_(std::clamp(request_.field_int("max").value_or(kWaitingPageMax), 1, kWaitingPageMax)) {
  out_.begin_object().key("entries").begin_array();
}

std::optional<WaitingPage::Cursor> WaitingPage::cursor() const {
  const std::string_view text = request_.field("cursor").value_or("");
  const auto list =
      proto::JsonDocument::parse(text.empty() ? "[]" : text.substr(0, kWaitingCursorBytes));
  if (list.has_error() || !list.value().root().is_array()) {
    return std::nullopt;
  }
  Cursor numbers;
  for (std::size_t i = 0; i < list.value().root().size(); ++i) {
    if (numbers.emplace_back(list.value().root().at(i).integer().value_or(-1)) < 0) {
      return std::nullopt;
    }
  }
  return numbers;
}

bool WaitingPage::is_full() const noexcept {
  return room_ <= 0 || clock_.mono_ns() > deadline_ns_;
}

void WaitingPage::offer(const proto::MessageView& message,
                        std::string_view state,
                        std::int64_t due_ms,
                        std::int64_t order_ms,
                        const Cursor& behind_it) {
  const std::string_view topic = request_.field("topic").value_or("");
  const std::string_view wanted = request_.field("state").value_or("");
  const auto names_it = [&](std::string_view property) {
    return proto::find_property(message.properties, property) == topic;
  };
  if ((wanted.empty() || wanted == state) && !has_ended(log_, origin_of_waiting(message)) &&
      (topic.empty() || names_it(proto::prop::kRealTopic) ||
       (is_waiting_retry(message) && names_it(proto::prop::kRetryTopic)))) {
    out_.begin_object().member("phys", message.phys_offset).member("state", state);
    out_.member("due_ms", due_ms).member("order_ms", order_ms);
    out_.member("cursor", cursor_text(behind_it)).end_object();
    --room_;
  }
}

Reply WaitingPage::finish(const Cursor& end, std::optional<std::int64_t> more_ms) {
  out_.end_array().member("cursor", cursor_text(end));
  if (more_ms) {
    out_.member("order_ms", *more_ms);
  }
  out_.end_object();
  return {.body = std::move(body_)};
}

Reply WaitingPage::bad_cursor() {
  return {proto::ResponseCode::kInvalidParameter, "cursor must be that of an earlier response"};
}

}  // namespace tenon::feature

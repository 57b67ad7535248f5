#include "batch.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace tenon::pop {
namespace {

/// No message is added to a response of this size.
constexpr std::size_t kBatchBytes = std::size_t{1} << 20;
constexpr std::string_view kHandleProperty = "POP_CK";
constexpr std::string_view kFirstPopProperty = "1ST_POP_TIME";

Kind handle_kind(const Window& window) noexcept {
  const Kind kind = window.place().source.kind;
  return kind == Kind::kLite ? Kind::kTopic : kind;
}

/// "KIND ", which begins an entry of the response's lists.
std::back_insert_iterator<std::string> begin_entry(std::string& list, const Window& window) {
  list.append(list.empty() ? "" : ";");
  list.push_back(static_cast<char>('0' + static_cast<int>(handle_kind(window))));
  list.push_back(' ');
  return std::back_inserter(list);
}

}  // namespace

Batch::Batch(const Receive& request,
             std::string_view broker_name,
             bool ordered,
             std::int64_t pop_ms)
    : request_(request),
      broker_name_(broker_name),
      revive_queue_(ordered ? kOrderedReviveQueue : 0),
      outcome_{.pop_ms = pop_ms} {}

std::size_t Batch::room() const noexcept {
  return bytes() >= kBatchBytes ? 0 : request_.count_max - std::min(count(), request_.count_max);
}

void Batch::add(const Window& window,
                const Stored& record,
                const Delivery& delivery,
                std::int64_t start_offset) {
  TENON_CHECK(delivery.attempts > 0 && delivery.pop_ms == pop_ms(),
              "a response carries a delivery that is not its own");
  const std::int32_t queue_id = window.place().source.queue_id;
  const std::int64_t earlier = earlier_attempts(window, record.message);
  const auto reconsume_times =
      static_cast<std::int32_t>(std::min<std::int64_t>(earlier + delivery.attempts - 1, INT32_MAX));
  const Handle handle{start_offset,
                      delivery.pop_ms,
                      delivery.invisible_ms,
                      revive_queue_,
                      handle_kind(window),
                      broker_name_,
                      queue_id};
  if (count() == 0 || handle != handle_) {
    handle_ = handle;
    handle_property_.assign(kHandleProperty).push_back(proto::kNameValueSeparator);
    append_handle(handle_property_, handle);
    handle_property_.push_back(' ');
  }
  const fmt::format_int offset(record.offset);
  added_.assign(handle_property_).append(offset.data(), offset.size());
  if (earlier == 0 || !proto::find_property(record.message.properties, kFirstPopProperty)) {
    proto::append_property(
        added_, kFirstPopProperty, fmt::format_int(delivery.first_pop_ms).c_str());
  }
  append_record(record, reconsume_times);
  outcome_.delivered.emplace_back(window.id(), record.offset);

  if (window_ == &window) {
    offsets_.push_back(',');
    offsets_.append(offset.data(), offset.size());
    lowest_ = std::min(lowest_, record.offset);
  } else {
    close_queue();
    fmt::format_to(begin_entry(offsets_, window), "{} {}", queue_id, record.offset);
    window_ = &window;
    lowest_ = record.offset;
  }
  if (revive_queue_ == kOrderedReviveQueue) {
    fmt::format_to(
        begin_entry(counts_, window), "qo{}%{} {}", queue_id, record.offset, reconsume_times);
  }
}

/// Of two properties with one name the later counts. The body keeps its stored checksum.
void Batch::append_record(const Stored& record, std::int32_t reconsume_times) {
  constexpr std::size_t kReconsumeBeforeBody = 16;
  const proto::MessageView& m = record.message;
  std::string_view properties = m.properties;
  std::string stripped;
  if (properties.size() + 1 + added_.size() > proto::kPropertiesMaxBytes) {
    stripped = proto::without_property(properties, kHandleProperty);
    properties = stripped;
    added_.clear();  // clients make the handle from the response's fields
  }
  const bool separated =
      properties.empty() || added_.empty() || properties.back() == proto::kPropertySeparator;
  const auto body_at = static_cast<std::size_t>(m.body.data() - record.bytes.data());
  std::string& out = outcome_.reply.body;
  const std::size_t begin = out.size();
  const auto append_length = [&out](std::size_t length, bool wide) {
    out.append(wide ? 1 : 0, static_cast<char>(length >> 8)).push_back(static_cast<char>(length));
  };
  out.append(as_text(record.bytes.first(body_at + m.body.size())));
  // In an LMQ a message keeps its topic, as in RocketMQ, and access control judges it by that.
  const std::string_view topic =
      lmq_name_of(request_.topic).empty() ? std::string_view(request_.topic) : m.topic;
  append_length(topic.size(), m.magic == proto::kMessageMagicV2);
  out.append(topic);
  append_length(properties.size() + (separated ? 0 : 1) + added_.size(), true);
  out.append(properties).append(separated ? 0 : 1, proto::kPropertySeparator).append(added_);
  store_be(&out[begin], static_cast<std::int32_t>(out.size() - begin));
  store_be(&out[begin + body_at - kReconsumeBeforeBody], reconsume_times);
}

void Batch::close_queue() {
  if (window_ != nullptr) {
    fmt::format_to(
        begin_entry(starts_, *window_), "{} {}", window_->place().source.queue_id, lowest_);
  }
}

Outcome Batch::finish(std::int64_t rest) && {
  close_queue();
  feature::Reply& reply = outcome_.reply;
  reply.code = count() > 0 ? proto::ResponseCode::kSuccess : proto::ResponseCode::kPollingTimeout;
  reply.fields.reserve(7);
  reply.fields.emplace_back("popTime", std::to_string(outcome_.pop_ms));
  reply.fields.emplace_back("invisibleTime", std::to_string(request_.invisible_ms));
  reply.fields.emplace_back("reviveQid", std::to_string(revive_queue_));
  reply.fields.emplace_back("restNum", std::to_string(rest));
  reply.fields.emplace_back("startOffsetInfo", std::move(starts_));
  reply.fields.emplace_back("msgOffsetInfo", std::move(offsets_));
  if (!counts_.empty()) {
    reply.fields.emplace_back("orderCountInfo", std::move(counts_));
  }
  outcome_.durable = count() > 0 && revive_queue_ == kOrderedReviveQueue;
  return std::move(outcome_);
}

}  // namespace tenon::pop

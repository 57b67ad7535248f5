#include "pulled.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/escape.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/json.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/remark_kind.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::mirror {

std::int64_t sum_of(const proto::MessageView& message) noexcept {
  constexpr std::uint64_t kOdd = 0x9e37'79b9'7f4a'7c15;
  const std::string_view id =
      proto::find_property(message.properties, proto::prop::kUniqKey).value_or("");
  std::uint64_t hash = 0;
  for (const std::int64_t part : {message.born_ms,
                                  std::int64_t{message.reconsume_times},
                                  std::int64_t{crc32(as_bytes(id))},
                                  std::int64_t{crc32(message.body)}}) {
    hash = (hash ^ (hash >> 29) ^ static_cast<std::uint64_t>(part)) * kOdd;
  }
  return static_cast<std::int64_t>(hash >> 4);
}

std::string_view property_of(const proto::MessageView& message, std::string_view name) noexcept {
  return proto::find_property(message.properties, name).value_or("");
}

std::int64_t number_in(const proto::MessageView& message, std::string_view name) noexcept {
  return std::clamp<std::int64_t>(
      proto::parse_long(property_of(message, name)).value_or(0), 0, kOffsetMax);
}

std::string popping_group(const proto::MessageView& record) {
  if (property_of(record, proto::prop::kTags) != "ck") {
    return {};
  }
  const auto document = proto::JsonDocument::parse(as_text(record.body));
  return std::string(document ? document.value().root()["c"].string() : "");
}

Error refusal_in(const proto::Command& response) {
  using Code = proto::ResponseCode;
  const bool transient = response.code == Code::kSystemBusy ||
                         response.code == Code::kServiceNotAvailable ||
                         response.code == Code::kFlowControl || response.code == Code::kGoAway;
  return {transient                               ? Errc::kBusy
          : response.code == Code::kTopicNotExist ? Errc::kNotFound
                                                  : Errc::kDenied,
          fmt::format("the source responds with code {}: {}",
                      response.code,
                      excerpt(proto::without_faq_link(response.remark), 300))};
}

Result<Pulled> Pulled::from(proto::Command response) {
  using Code = proto::ResponseCode;
  if (response.code != Code::kSuccess && response.code != Code::kPullNotFound &&
      response.code != Code::kPullRetryImmediately && response.code != Code::kPullOffsetMoved) {
    return refusal_in(response);
  }
  Pulled out;
  for (const auto& [name, offset] : {std::pair{"minOffset", &out.min_offset},
                                     {"maxOffset", &out.max_offset},
                                     {"nextBeginOffset", &out.next_offset}}) {
    *offset = response.field_long(name).value_or(-1);
    if (*offset < 0 || *offset > kOffsetMax) {
      return Error{Errc::kCorrupt, fmt::format("the source's response has no valid {}", name)};
    }
  }
  out.bytes = response.body.size();
  proto::MessageView record;
  for (auto rest = as_bytes(std::string_view(out.texts_.emplace_back(std::move(response.body))));
       !rest.empty();
       rest = rest.subspan(static_cast<std::size_t>(record.total_bytes))) {
    Result<> added = proto::decode_message(rest, record);
    if (added) {
      added = out.add(record);
    }
    if (!added && out.messages.empty()) {
      return Error{Errc::kCorrupt, "the source's message is damaged: " + added.error().detail};
    }
    if (!added) {
      break;  // The next pull reads the damaged message again.
    }
  }
  return out;
}

const proto::MessageView* Pulled::find(std::int64_t offset) const noexcept {
  const auto found = std::ranges::find(messages, offset, &proto::MessageView::queue_offset);
  return found == messages.end() ? nullptr : &*found;
}

Result<> Pulled::add(const proto::MessageView& record) {
  if (record.queue_offset <= (messages.empty() ? -1 : messages.back().queue_offset) ||
      record.queue_offset >= kOffsetMax - proto::kInnerBatchMaxMessages) {
    return Error{Errc::kCorrupt, fmt::format("its offset is {}", record.queue_offset)};
  }
  // The copy gets a checksum of its own, which would hide the damage.
  if (crc32_java(record.body) != record.body_crc) {
    return Error{Errc::kCorrupt,
                 fmt::format("the body at offset {} fails its checksum", record.queue_offset)};
  }
  proto::InnerBatch batch(record);
  if (batch.count() == 0 && proto::is_packed_batch(record)) {
    return Error{Errc::kCorrupt,
                 fmt::format("the batch at offset {} cannot be inflated", record.queue_offset)};
  }
  if (batch.count() == 0) {
    messages.push_back(record);
  }
  while (batch.next()) {
    proto::MessageView& message = messages.emplace_back(batch.message());
    batch.append_properties(texts_.emplace_back());
    message.properties = texts_.back();
    message.body = as_bytes(std::string_view(texts_.emplace_back(as_text(message.body))));
  }
  return ok();
}

}  // namespace tenon::mirror

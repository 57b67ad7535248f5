#include "tenon/ops/message.h"

#include "tenon/base/endian.h"
#include "tenon/base/text.h"
#include "tenon/proto/batch_positions.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace tenon::ops {
namespace {

/// A small body may announce far more. One that is cut anyway is not worth that much memory.
constexpr std::size_t kInflatedMaxBytes = std::size_t{64} << 20;
constexpr std::size_t kInflatedToCutMaxBytes = std::size_t{16} << 20;

Result<std::string> inflate(const proto::MessageView& m, const BodyLimit& limit) {
  TENON_TRY(
      auto plain,
      proto::decompress(m.body,
                        m.sys_flag,
                        std::clamp(limit.max_bytes, kInflatedToCutMaxBytes, kInflatedMaxBytes)));
  return plain;
}

/// The start of the character at an offset of UTF-8 text, or its end.
std::size_t character_start(std::string_view text, std::size_t at) {
  while (at < text.size() && (text[at] & 0xC0) == 0x80) {
    --at;
  }
  return std::min(at, text.size());
}

std::optional<std::string> match_in(std::string_view body, bool binary, std::string_view wanted) {
  constexpr std::size_t kAroundBytes = 24;
  // Unlike find(), it is linear for any text.
  const void* const found = ::memmem(body.data(), body.size(), wanted.data(), wanted.size());
  if (found == nullptr) {
    return std::nullopt;
  }
  if (binary) {
    return "";
  }
  const auto at = static_cast<std::size_t>(static_cast<const char*>(found) - body.data());
  const std::size_t begin = character_start(body, at - std::min(at, kAroundBytes));
  const std::size_t end = character_start(body, at + wanted.size() + kAroundBytes);
  return std::string(begin > 0 ? "…" : "")
      .append(body.substr(begin, end - begin))
      .append(end < body.size() ? "…" : "");
}

Message message_of(const proto::MessageView& m, const std::string& broker, const BodyLimit& limit) {
  Message out{.broker = broker,
              .topic = std::string(m.topic),
              .queue = m.queue_id,
              .offset = m.queue_offset,
              .phys = m.phys_offset,
              .offset_id = proto::offset_message_id(m.store_host, m.phys_offset),
              .born_ms = m.born_ms,
              .born_host = proto::to_string(m.born_host),
              .store_ms = m.store_ms,
              .reconsume_times = m.reconsume_times,
              .flag = m.flag,
              .sys_flag = m.sys_flag,
              .properties = std::string(m.properties)};
  const bool compressed = (m.sys_flag & proto::sys_flag::kCompressed) != 0 && !limit.as_stored;
  const auto plain = compressed ? inflate(m, limit) : Result<std::string>(std::string());
  out.damaged = plain.has_error();
  const std::string_view body = compressed && !out.damaged ? plain.value() : as_text(m.body);
  out.body_bytes = body.size();
  out.binary = out.damaged || !is_utf8(body);
  out.body = body.substr(0, out.binary ? limit.max_bytes : character_start(body, limit.max_bytes));
  if (!limit.search.empty() && !body.empty()) {
    out.match = match_in(body, out.binary, limit.search);
  }
  return out;
}

/// @return false if the record is no sound inner batch
bool unwrap_batch(proto::MessageView m,
                  const std::string& broker,
                  const BodyLimit& limit,
                  std::vector<Message>& out) {
  using namespace proto::sys_flag;
  constexpr std::int32_t kWrapped = kInnerBatch | kNeedUnwrap;
  if ((m.sys_flag & kWrapped) != kWrapped) {
    return false;
  }
  const auto plain = (m.sys_flag & kCompressed) != 0
                         ? inflate(m, limit)
                         : Result<std::string>(std::string(as_text(m.body)));
  std::vector<proto::BatchEntry> entries;
  proto::BatchReader reader(plain.has_value() ? as_bytes(plain.value())
                                              : std::span<const std::byte>());
  for (proto::BatchEntry entry; reader.next(entry);) {
    entries.push_back(entry);
  }
  if (entries.empty() || !reader.ok() || std::ssize(entries) != proto::inner_batch_count(m)) {
    return false;
  }
  m.sys_flag &= ~(kWrapped | kCompressed | kCompressionMask);
  for (const proto::BatchEntry& entry : entries) {
    m.flag = entry.flag;
    m.body = entry.body;
    m.properties = entry.properties;
    out.push_back(message_of(m, broker, limit));
    ++m.queue_offset;
  }
  return true;
}

}  // namespace

std::string_view Message::property(std::string_view name) const {
  return proto::find_property(properties, name).value_or("");
}

std::string_view Message::id() const {
  return proto::find_property(properties, proto::prop::kUniqKey).value_or(offset_id);
}

std::string_view Message::shown_topic() const {
  const std::string_view origin = property(proto::prop::kRetryTopic);
  return topic.starts_with(proto::kRetryPrefix) && !origin.empty() ? origin : topic;
}

bool Message::is_dead_letter() const {
  return topic.starts_with(proto::kDlqPrefix);
}

Result<std::vector<Message>> decode_messages(std::string_view records,
                                             const std::string& broker,
                                             const BodyLimit& limit) {
  std::vector<Message> out;
  while (!records.empty()) {
    TENON_TRY(const auto record, proto::decode_message(as_bytes(records)));
    if (!unwrap_batch(record, broker, limit, out)) {
      out.push_back(message_of(record, broker, limit));
    }
    records.remove_prefix(static_cast<std::size_t>(record.total_bytes));
  }
  return out;
}

Result<std::optional<Message>> message_at(const Cluster& cluster,
                                          const std::string& broker,
                                          std::int64_t phys,
                                          const BodyLimit& limit) {
  TENON_TRY(const auto response,
            cluster.call(broker,
                         {proto::RequestCode::kViewMessageById,
                          {{"offset", std::to_string(phys)}},
                          {proto::ResponseCode::kSystemError}}));
  if (const auto m = proto::decode_message(as_bytes(response.body));
      m && proto::is_short_batch(m.value())) {
    return Error{Errc::kConflict,
                 "several messages of a batch have this position; give the queue and the offset"};
  }
  TENON_TRY(auto messages, decode_messages(response.body, broker, limit));
  return messages.empty() ? std::optional<Message>() : std::move(messages.front());
}

std::string hex_of(std::string_view bytes) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string out;
  for (const char c : bytes) {
    out += kDigits[static_cast<unsigned char>(c) / 16];
    out += kDigits[static_cast<unsigned char>(c) % 16];
  }
  return out;
}

void write_message(proto::JsonWriter& out, const Message& m) {
  out.member("topic", m.shown_topic()).member("broker", m.broker);
  out.member("queue_id", m.queue).member("queue_offset", m.offset);
  out.member("id", m.id()).member("offset_id", m.offset_id);
  out.member("born_ms", m.born_ms).member("store_ms", m.store_ms).member("born_host", m.born_host);
  out.member("reconsume_times", m.reconsume_times);
  if (m.is_dead_letter()) {
    out.member("attempts", m.attempts());
  }
  out.member("tag", m.property(proto::prop::kTags)).member("keys", m.property(proto::prop::kKeys));
  out.key("properties").begin_object();
  for (const auto& [name, value] : proto::decode_properties(m.properties)) {
    out.member(name, value);
  }
  out.end_object().member("body_bytes", m.body_bytes);
  if (m.body.size() < m.body_bytes) {
    out.member("body_cut", true);
  }
  if (m.match) {
    out.member("match", *m.match);
  }
  if (m.damaged) {
    out.member("body_compressed", true);
  }
  if (m.binary) {
    out.member("body_hex", hex_of(m.body));
  } else {
    out.member("body", m.body);
  }
}

}  // namespace tenon::ops

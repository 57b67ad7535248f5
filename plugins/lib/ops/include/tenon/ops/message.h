// A stored message as operators see it.
#pragma once

#include "tenon/ops/cluster.h"

#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::ops {

struct BodyLimit {
  std::size_t max_bytes = std::numeric_limits<std::size_t>::max();  ///< a longer body is cut
  bool as_stored = false;                                           ///< not decompressed
  std::string search{};  ///< looked for in the whole body, byte for byte
};

struct Message {
  std::string broker{};
  std::string topic{};  ///< of its queue
  std::int32_t queue = 0;
  std::int64_t offset = 0;
  std::int64_t phys = 0;
  std::string offset_id{};
  std::int64_t born_ms = 0;
  std::string born_host{};
  std::int64_t store_ms = 0;
  std::int32_t reconsume_times = 0;
  std::int32_t flag = 0;
  std::int32_t sys_flag = 0;
  std::string properties{};
  std::string body{};
  std::size_t body_bytes = 0;  ///< before the cut
  bool binary = false;         ///< the whole body is not UTF-8
  bool damaged = false;        ///< it cannot be decompressed, so the body is as stored
  /// Of a body that has BodyLimit::search: the text around it, or nothing of a binary one.
  std::optional<std::string> match{};

  std::string_view property(std::string_view name) const;  ///< empty if absent
  std::string_view id() const;                             ///< the producer's, or the offset id
  /// That of its queue, but for a retry the one that it was sent to, as consumers see it.
  std::string_view shown_topic() const;
  bool is_dead_letter() const;
  /// How often a dead letter was delivered in vain.
  std::int32_t attempts() const { return reconsume_times > 0 ? reconsume_times : 1; }
};

/// The records of a response; inner batches are taken apart.
Result<std::vector<Message>> decode_messages(std::string_view records,
                                             const std::string& broker,
                                             const BodyLimit& limit);

/// nullopt if the log has none there.
Result<std::optional<Message>> message_at(const Cluster& cluster,
                                          const std::string& broker,
                                          std::int64_t phys,
                                          const BodyLimit& limit);

std::string hex_of(std::string_view bytes);
/// Members of an open object.
void write_message(proto::JsonWriter& out, const Message& message);

}  // namespace tenon::ops

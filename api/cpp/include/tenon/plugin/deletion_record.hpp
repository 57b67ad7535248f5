// A deletion record: the message by which a master says in the log what it has deleted. A storage with
// TENON_INFO_READS_DELETIONS obeys it when it dispatches it. Since 1.5. Not part of plugin.hpp.
//
// body                      entry, big-endian
//   0  4  "TNDL"              0  1  kind
//   4  1  version, 1          1  8  number
//   5     entries             9  2  bytes of the name
//                            11  n  name
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::plugin {

/// No producer can send to it, because of the dot.
inline constexpr std::string_view kDeletionsTopic = "rmq_sys_tenon.deletions";
/// Its queues: for what is deleted by the record, and for what was deleted before without one.
inline constexpr std::uint32_t kDeletionsQueue = 0;
inline constexpr std::uint32_t kEarlierDeletionsQueue = 1;

struct Deletion {
  /// The numbers are stored. A reader passes over kinds that do not concern it.
  enum class Kind : std::uint8_t {
    // As of the record's position. `number` is the version counter that the master's table of topics or
    // groups had, so a table with a higher one knows of the deletion.
    kTopic = 1,
    kLmq = 2,
    kGroup = 3,
    kGroupWithOffsets = 4,
    // As of the log position `number`.
    kEarlierTopic = 5,  ///< or LMQ
    kEarlierLmqs = 6  ///< the name is "a,b": every LMQ between these two; an empty one is no bound
  };
  static constexpr std::size_t kFixedBytes = 11;
  static constexpr std::size_t kNameMaxBytes = 0xffff;

  Kind kind = Kind::kTopic;
  std::string name{};
  std::uint64_t number = 0;

  bool operator==(const Deletion&) const = default;
};

inline constexpr std::string_view kDeletionsHead = "TNDL\x01";

/// @param body  begins with kDeletionsHead
inline void append_deletion(std::string& body, const Deletion& deletion) {
  const auto put = [&body](std::uint64_t value, int bytes) {
    while (bytes-- > 0) {
      body.push_back(static_cast<char>(value >> (8 * bytes)));
    }
  };
  put(static_cast<std::uint8_t>(deletion.kind), 1);
  put(deletion.number, 8);
  put(deletion.name.size(), 2);
  body.append(deletion.name);
}

/// @return nothing for another version, and for what is no such body
inline std::optional<std::vector<Deletion>> parse_deletions(std::string_view body) {
  if (!body.starts_with(kDeletionsHead)) {
    return std::nullopt;
  }
  body.remove_prefix(kDeletionsHead.size());
  const auto take = [&body](int bytes) {
    std::uint64_t value = 0;
    for (; bytes > 0; --bytes, body.remove_prefix(1)) {
      value = value << 8 | static_cast<std::uint8_t>(body.front());
    }
    return value;
  };
  std::vector<Deletion> all;
  while (body.size() >= Deletion::kFixedBytes) {
    Deletion& one = all.emplace_back();
    one.kind = static_cast<Deletion::Kind>(take(1));
    one.number = take(8);
    const std::size_t bytes = take(2);
    if (bytes > body.size()) {
      return std::nullopt;
    }
    one.name = body.substr(0, bytes);
    body.remove_prefix(bytes);
  }
  return body.empty() ? std::optional(std::move(all)) : std::nullopt;
}

/// Where the entry of a record at `phys` deletes the topic or LMQ that it names; 0 for other kinds.
inline std::uint64_t position_of(const Deletion& deletion, std::uint64_t phys) noexcept {
  using Kind = Deletion::Kind;
  if (deletion.kind == Kind::kTopic || deletion.kind == Kind::kLmq) {
    return phys;
  }
  return deletion.kind == Kind::kEarlierTopic && deletion.number <= phys ? deletion.number : 0;
}

/// The two names of a kEarlierLmqs.
inline std::pair<std::string_view, std::string_view> bounds_of(const Deletion& deletion) noexcept {
  const std::string_view both = deletion.name;
  const std::size_t comma = both.find(',');
  return {both.substr(0, comma), comma == std::string_view::npos ? "" : both.substr(comma + 1)};
}

}  // namespace tenon::plugin

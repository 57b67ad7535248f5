// Lets a consumer group without an offset start no later than its creation.
//
// A client that hears "no offset" applies its consumeFromWhere: it pulls from 0, searches a time, or asks
// for the end of the queue and begins there. Only that next request tells its choice, because a lite pull
// consumer's heartbeat always says "last", and may come later. So the broker remembers who has heard "no
// offset", and gives that connection the offset of the group's creation as the end, until the group has
// begun.
#pragma once

#include "tables/offsets.h"

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>

namespace tenon::broker {

/// Thread: any.
class GroupStarts {
 public:
  explicit GroupStarts(Offsets& offsets)
      : offsets_(offsets) {}

  /// The connection has heard that the group has no offset in the queue.
  void note_unplaced(std::uint64_t connection, const GroupQueue& queue, std::int64_t created_ms);
  /// The connection has asked for the first offset or for a time, so it chooses its place itself. It needs
  /// the true end, against which Java checks a seek. The group of `queue` is not looked at.
  void note_seek(std::uint64_t connection, const GroupQueue& queue);
  /// The time at which the queue ends for this connection; nothing if it gets the true end. The group of
  /// `queue` is not looked at.
  std::optional<std::int64_t> end_ms(std::uint64_t connection, const GroupQueue& queue) const;

 private:
  using Key =
      std::tuple<std::uint64_t, std::int32_t, std::string>;  ///< connection, queue id, topic
  struct Unplaced {
    std::int64_t created_ms = 0;
    std::uint64_t heard_ns = 0;
  };
  struct Asker {
    std::map<std::string, Unplaced> groups{};
    std::optional<std::uint64_t> sought_ns{};
    std::uint64_t noted_ns = 0;
  };

  Asker& note_locked(std::uint64_t connection, const GroupQueue& queue);
  bool has_begun(std::uint64_t connection, const GroupQueue& queue, std::uint64_t since_ns) const;

  Offsets& offsets_;
  mutable std::mutex mutex_{};
  std::map<Key, Asker> askers_{};
  std::uint64_t swept_ns_ = 0;
};

}  // namespace tenon::broker

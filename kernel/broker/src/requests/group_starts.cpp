#include "requests/group_starts.h"

#include <algorithm>

namespace tenon::broker {
namespace {

/// A client asks for the end at once, unless it is paused.
constexpr std::uint64_t kStartPendingNs = 60'000'000'000;
/// A seek of a lite pull consumer races with the thread that asks for the group's offset.
constexpr std::uint64_t kSeekRaceNs = 2'000'000'000;
constexpr std::size_t kStartAskersMax = 100'000;

}  // namespace

GroupStarts::Asker& GroupStarts::note_locked(std::uint64_t connection, const GroupQueue& queue) {
  const std::uint64_t now_ns = offsets_.positions().now_ns();
  if (now_ns - swept_ns_ >= kStartPendingNs) {
    swept_ns_ = now_ns;
    std::erase_if(askers_, [now_ns](const auto& one) {
      return now_ns - one.second.noted_ns >= kStartPendingNs;
    });
  }
  if (askers_.size() >= kStartAskersMax) {
    askers_.erase(askers_.begin());  // the first entry is that of the oldest connection
  }
  Asker& asker = askers_[{connection, queue.queue_id, std::string(queue.topic)}];
  asker.noted_ns = now_ns;
  return asker;
}

void GroupStarts::note_unplaced(std::uint64_t connection,
                                const GroupQueue& queue,
                                std::int64_t created_ms) {
  const std::scoped_lock lock(mutex_);
  Asker& asker = note_locked(connection, queue);
  std::erase_if(asker.groups, [&asker](const auto& one) {
    return asker.noted_ns - one.second.heard_ns >= kStartPendingNs;
  });
  asker.groups[std::string(queue.group)] = {.created_ms = created_ms, .heard_ns = asker.noted_ns};
}

void GroupStarts::note_seek(std::uint64_t connection, const GroupQueue& queue) {
  const std::scoped_lock lock(mutex_);
  Asker& asker = note_locked(connection, queue);
  asker.sought_ns = asker.noted_ns;
}

bool GroupStarts::has_begun(std::uint64_t connection,
                            const GroupQueue& queue,
                            std::uint64_t since_ns) const {
  const PullPositions::Position position = offsets_.positions().find(queue);
  return offsets_.query(queue.group, queue.topic, queue.queue_id) >= 0 ||
         (position.puller == connection && position.pulled_ns > since_ns);
}

/// The consumer groups of one client share its connection. The oldest of them skips nothing for any.
std::optional<std::int64_t> GroupStarts::end_ms(std::uint64_t connection,
                                                const GroupQueue& queue) const {
  const std::scoped_lock lock(mutex_);
  const auto found = askers_.find({connection, queue.queue_id, std::string(queue.topic)});
  if (found == askers_.end()) {
    return std::nullopt;
  }
  const Asker& asker = found->second;
  const std::uint64_t now_ns = offsets_.positions().now_ns();
  std::optional<std::int64_t> end;
  for (const auto& [group, unplaced] : asker.groups) {
    const bool seeks = asker.sought_ns && *asker.sought_ns + kSeekRaceNs > unplaced.heard_ns;
    if (!seeks && now_ns - unplaced.heard_ns < kStartPendingNs &&
        !has_begun(connection, {group, queue.topic, queue.queue_id}, unplaced.heard_ns)) {
      end = std::min(end.value_or(unplaced.created_ms), unplaced.created_ms);
    }
  }
  return end;
}

}  // namespace tenon::broker

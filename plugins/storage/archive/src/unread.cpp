#include "unread.h"

#include "mount.h"

#include "tenon/base/log.h"

#include <algorithm>
#include <array>
#include <numeric>

namespace tenon::archive {
namespace {

/// A copy must free so many times its size.
constexpr std::uint64_t kFreedPerCopiedByte = 4;
constexpr std::size_t kSampledEntries = 128;
constexpr std::int64_t kAskMembersMs = 5000;

/// Walks a queue through the log, one segment at a time.
class BacklogCursor {
 public:
  /// Begins with the queue's first message in the segment that has `from`, but not below `lowest`. A
  /// copy thus leaves nothing out of a segment, and stays whole if a consumer group is set back.
  BacklogCursor(const LocalLog& local, tenon_queue queue, std::int64_t from, std::int64_t lowest)
      : local_(local),
        queue_(queue),
        offset_(std::max(lowest, local.bounds(queue).min_offset)) {
    const std::uint64_t phys = position_from(local, queue, std::max(from, offset_));
    move_to(local.segment_of(phys) * local.info().segment_bytes);
  }

  std::int64_t offset() const { return offset_; }
  std::uint64_t phys() const { return phys_; }

  /// @return the bytes of the messages that it has passed; of many it is an estimate
  std::uint64_t pass(std::uint64_t end) {
    if (phys_ >= end) {
      return 0;
    }
    const std::int64_t first = offset_;
    move_to(end);
    std::array<tenon_index_entry, kSampledEntries> entries{};
    std::size_t n = 0;
    std::int64_t next = 0;
    ScopedHold held;
    if (local_.index_read(queue_, first, entries.data(), entries.size(), &n, &next, &held) < 0) {
      return 0;
    }
    std::uint64_t bytes = 0;
    std::uint64_t last = TENON_NO_LIMIT;  // an inner batch lists its record many times
    for (const tenon_index_entry& one : std::span(entries).first(n)) {
      bytes += std::exchange(last, one.phys) != one.phys && one.phys < end ? one.bytes : 0;
    }
    const auto passed = static_cast<std::uint64_t>(offset_ - first);
    const auto sampled = static_cast<std::uint64_t>(std::min(next, offset_) - first);
    return bytes * passed / std::max<std::uint64_t>(sampled, 1);
  }

 private:
  void move_to(std::uint64_t phys) {
    for (std::int64_t end = local_.bounds(queue_).max_offset; offset_ < end;) {
      const std::int64_t middle = std::midpoint(offset_, end);
      if (position_from(local_, queue_, middle) < phys) {
        offset_ = middle + 1;
      } else {
        end = middle;
      }
    }
    phys_ = position_from(local_, queue_, offset_);
  }

  const LocalLog& local_;
  const tenon_queue queue_;
  std::int64_t offset_;
  std::uint64_t phys_ = 0;
};

/// The end of the longest run of segments, from the first that is held, in which the queues have
/// little; 0 if there is none. It ends with such a segment, and so not within a large backlog.
std::uint64_t end_of_few(const LocalLog& local,
                         std::vector<BacklogCursor> cursors,
                         std::uint64_t below) {
  const std::uint64_t segment = local.info().segment_bytes;
  std::uint64_t start = below;
  for (const BacklogCursor& cursor : cursors) {
    start = std::min(start, local.segment_of(cursor.phys()) * segment);
  }
  std::uint64_t found = 0;
  std::uint64_t all = 0;
  for (std::uint64_t end = start + segment;
       end <= below && all * kFreedPerCopiedByte <= below - start;
       end += segment) {
    std::uint64_t bytes = 0;
    for (BacklogCursor& cursor : cursors) {
      bytes += cursor.pass(end);
    }
    all += bytes;
    if (bytes * kFreedPerCopiedByte <= segment && all * kFreedPerCopiedByte <= end - start) {
      found = end;
    }
  }
  return found;
}

std::uint64_t bytes_of_copies(const TopicMap& topics) {
  std::uint64_t bytes = 0;
  for (const auto& [name, topic] : topics) {
    if (topic->archived && !topic->uploads) {
      for (const ObjectPtr& object : topic->archived->objects) {
        bytes += object->stored_bytes();
      }
    }
  }
  return bytes;
}

std::int64_t copied_in(const TopicMap& topics, std::string_view name, std::uint32_t id) {
  const auto found = topics.find(name);
  return found == topics.end() ? 0 : Queue{found->second, id}.state().copied;
}

}  // namespace

bool Unread::relieve(const tenon_relief& relief) {
  if (relief.count == 0 && !topics_.any()) {
    return false;
  }
  UnreadPlan plan{.lead = markers_.known().lead};
  if (std::exchange(lead_, plan.lead) != plan.lead) {
    seen_.reset();
    asked_ms_.reset();
  }
  const Backlogs backlogs(relief.backlogs, relief.count);
  const auto now = topics_.all();
  find_needless(backlogs, *now, plan);
  seen_ = now;
  if (plan.lead != 0 && check_can_archive(context_) && has_room()) {
    choose_copies(backlogs, relief.below, plan);
  }
  return topics_.follow(std::move(plan));
}

/// Trap: the broker lists a queue for its copy only if it has seen that copy. It has seen what was
/// there at the last call.
void Unread::find_needless(Backlogs backlogs, const TopicMap& now, UnreadPlan& plan) const {
  for (const auto& [name, topic] : now) {
    if (topic->archived && !topic->uploads) {
      auto& needless = plan.needless_below[name];
      for (const auto& [id, queue] : topic->queues) {
        needless[id] = seen_ ? std::min(queue.copied, copied_in(*seen_, name, id)) : 0;
      }
    }
  }
  for (const tenon_backlog& backlog : backlogs) {
    if (const auto found = plan.needless_below.find(plugin::text(backlog.topic));
        found != plan.needless_below.end()) {
      found->second[backlog.queue_id] = backlog.from;
    }
  }
}

void Unread::choose_copies(Backlogs backlogs, std::uint64_t below, UnreadPlan& plan) {
  const LocalLog& local = context_.local;
  std::vector<const tenon_backlog*> rows;
  std::vector<BacklogCursor> cursors;
  for (const tenon_backlog& backlog : backlogs) {
    const std::string_view name = plugin::text(backlog.topic);
    const TopicPtr topic = topics_.find(name);
    const tenon_queue handle = local.find_queue(name, backlog.queue_id);
    if ((backlog.flags & TENON_BACKLOG_DEAD_LETTERS) != 0 || handle == 0) {
      continue;
    }
    const std::int64_t next = topic ? Queue{topic, backlog.queue_id}.archived().next : 0;
    const BacklogCursor cursor(local, handle, backlog.from, next);
    if (name.starts_with("%LMQ%")) {
      below = std::min(below, cursor.phys());  // it holds the log from there on
    } else {
      rows.push_back(&backlog);
      cursors.push_back(cursor);
    }
  }
  const std::uint64_t end = end_of_few(local, cursors, below);
  if (end == 0 || !members_keep_copies()) {
    return;
  }
  plan.copy_below = end;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (cursors[i].phys() < end) {
      plan.copy_from[std::string(plugin::text(rows[i]->topic))][rows[i]->queue_id] =
          cursors[i].offset();
    }
  }
}

/// On the store's disk, copies take no more room than the log. Further messages hold the log, so the
/// broker warns of their consumer group before the disk is full.
bool Unread::has_room() const {
  const tenon_log_bounds log = context_.local.log_bounds();
  return context_.mount == nullptr || !context_.mount->is_on_store_disk() ||
         bytes_of_copies(*topics_.all()) <= log.end - log.min_phys;
}

/// A member may be silent, as the old master is after a failover. If there are copies, all had the
/// capability before.
bool Unread::members_keep_copies() {
  if (!asked_ms_ || context_.steady_ms() - *asked_ms_ >= kAskMembersMs) {
    const tenon_host_feature& api = context_.broker.api();
    plugin::ErrorText reason;
    const tenon_status status =
        api.all_capable(api.ctx, plugin::str(kUnreadCapability), reason.raw());
    if ((std::exchange(capable_, status) != status || !asked_ms_) && status < 0) {
      log_info("archive", "unread messages may have to stay in the log: {}", reason.text());
    }
    asked_ms_ = context_.steady_ms();
  }
  return capable_ >= 0 || (capable_ == TENON_NOT_READY && bytes_of_copies(*topics_.all()) > 0);
}

}  // namespace tenon::archive

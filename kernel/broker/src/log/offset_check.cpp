#include "log/offset_check.h"

#include "log/breaks.h"
#include "log/position_check.h"
#include "tables/light_topics.h"
#include "tables/limits.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace tenon::broker {
namespace {

constexpr std::size_t kFittedOffsetsLogged = 100;
constexpr std::size_t kDeletionsKept = 10'000;
constexpr std::uint64_t kNotesSweepNs = 60'000'000'000;
constexpr std::chrono::seconds kFitDispatchTimeout{30};

std::int64_t end_of_queue(const Log& log, std::string_view topic, std::int32_t queue_id) {
  return log.bounds(log.find_queue(topic, static_cast<std::uint32_t>(queue_id))).max_offset;
}

/// A plug-in keeps messages longer by a guarded attribute of the topic, or of the consumer group.
bool may_outlive_log(const Log& log, const proto::TopicConfig& topic, std::int32_t queue_id) {
  if (topic.extra.contains("attributesInForce")) {
    return true;
  }
  const auto bounds = log.bounds(log.find_queue(topic.name, static_cast<std::uint32_t>(queue_id)));
  return proto::holds_failed_messages(topic.name) && bounds.min_offset < bounds.max_offset;
}

/// RocketMQ and releases up to 1.3.0 write the key of an LMQ and a group with '@' like that of another
/// LMQ. If that one does not exist, the offset goes to the pair whose LMQ has so many messages.
void keep_for_other_pair(const Log& log,
                         Offsets& offsets,
                         std::string_view key,
                         std::int64_t offset) {
  const auto [lmq, own_group] = split_offset_key(key);
  const std::string_view topic = key.substr(0, key.find('@'));
  const std::string_view group = key.substr(topic.size() + 1);
  if (record::find_lmq(log, lmq) == 0U && !is_light_name(own_group) &&
      offset <= end_of_queue(log, topic, 0) && offsets.query(group, topic, 0) < 0) {
    offsets.commit(group, topic, 0, offset);
  }
}

}  // namespace

void OffsetCheck::log_recovered() {
  const Cut found = last_run_.judge();
  const Cut cut = std::max({found,
                            marked_cut(root_),
                            trailed() && !log_.is_replicated() ? Cut::kLogAndTables : Cut::kNone});
  crashed_ = cut != Cut::kNone;
  has_all_groups_ = cut == Cut::kLog && !trailed() && groups_.origin() != TableOrigin::kBackup;
  // A majority has all that the consumers of a Raft member have seen. A full disk stops no start.
  unmarked_ = !(log_.commits() && trailed() && cut == Cut::kLog) && !mark_cut(root_, cut);
  if (!unmarked_) {
    last_run_.begin();
  }
}

void OffsetCheck::follows() {
  has_all_groups_ = false;
  last_run_.set_trails(true);
}

void OffsetCheck::unmark() {
  std::error_code ignored;
  std::filesystem::remove(cut_mark_path(root_), ignored);
  proposed_.reset();
  if (unmarked_.exchange(false)) {
    last_run_.begin();
  }
}

void OffsetCheck::topic_deleted(std::string_view topic) {
  const std::uint64_t logged = log_.deleted_at(topic);
  offsets_.set_note(Note::kTopicDeleted,
                    {.topic = topic},
                    static_cast<std::int64_t>(logged > 0 ? logged : log_.log_bounds().end),
                    Offsets::Keep::kAtSync);
}

void OffsetCheck::run() {
  const std::scoped_lock lock(mutex_);
  if (log_.commits() && (unmarked_ || marked_cut(root_) != Cut::kNone)) {
    lost_tail_ = true;
  }
  // RocketMQ or an earlier release may have gone on with this store.
  offsets_.revise_notes(
      Note::kPending, Offsets::Keep::kLikeCommit, [this](const GroupQueue& of, std::int64_t to) {
        if (offsets_.query(of.group, of.topic, of.queue_id) != to) {
          PositionCheck(log_, offsets_, of).end_reset();
        }
        return to;
      });
  const auto end = static_cast<std::int64_t>(log_.log_bounds().frame_end);
  if (const std::int64_t since = offsets_.note(Note::kSince, {}); since < 0 || since > end) {
    // After an orderly upgrade, the running consumers are behind every deletion so far.
    const bool is_orderly = !lost_tail_ && (log_.is_replicated() || !log_.recovered_from_crash());
    offsets_.set_note(Note::kSince, {}, since < 0 && !is_orderly ? 0 : end, Offsets::Keep::kAtSync);
  }
  if (crashed_.exchange(false) && !lost_tail_) {
    unmark();  // this node has got the whole log from another one
  }
  fit(kFitDispatchTimeout);
  has_all_groups_ = false;
  last_run_.set_trails(log_.commits());
  offsets_.positions().check_again();
}

bool OffsetCheck::cut_here() {
  const std::scoped_lock lock(mutex_);
  if (log_.is_replica()) {
    return false;
  }
  note_cut();
  store_cut();
  return true;
}

void OffsetCheck::repeat() {
  if (const std::unique_lock lock(mutex_, std::try_to_lock); lock && log_.writable()) {
    if (proposed_ && proposed_->first == log_.tenure() && !log_.is_replica() &&
        log_.safe_end() > proposed_->second) {
      unmark();
    }
    note_groups_when_due();
    if (!held_.empty()) {
      fit(std::chrono::seconds(1));
    }
    if (const std::uint64_t now_ns = offsets_.positions().now_ns(); now_ns >= next_sweep_ns_) {
      next_sweep_ns_ = now_ns + kNotesSweepNs;
      sweep();
    }
  }
}

void OffsetCheck::note_cut() {
  constexpr auto kKeep = Offsets::Keep::kAtSync;
  const auto end = static_cast<std::int64_t>(log_.log_bounds().frame_end);
  for (const Note kind : {Note::kSeen, Note::kYounger}) {
    offsets_.revise_notes(kind, kKeep, [end](const GroupQueue&, std::int64_t seen) {
      return std::min(seen, end - 1);
    });
  }
  bool has_all_groups = has_all_groups_;  // the same must hold at the cuts that this one replaces
  offsets_.revise_notes(Note::kCuts, kKeep, [&](const GroupQueue& of, std::int64_t cut) {
    has_all_groups = has_all_groups && (cut < end || offsets_.note(Note::kListed, of) == cut);
    return cut < end ? cut : -1;
  });
  offsets_.revise_notes(Note::kTopicDeleted, kKeep, [end](const GroupQueue&, std::int64_t deleted) {
    return std::min(deleted, end);
  });
  offsets_.revise_notes(Note::kEnds, kKeep, [this](const GroupQueue& of, std::int64_t noted) {
    return offsets_.note(Note::kCuts, {.queue_id = of.queue_id}) >= 0 ? noted : -1;
  });
  GroupQueue free;
  while (offsets_.note(Note::kCuts, free) >= 0) {
    ++free.queue_id;
  }
  note_groups(free, end, false);
  const std::uint64_t due_ns =
      offsets_.positions().now_ns() +
      static_cast<std::uint64_t>(std::chrono::nanoseconds(groups_return_).count());
  unlisted_ = has_all_groups ? std::optional(UnlistedCut{free, end, due_ns}) : std::nullopt;
  offsets_.set_note(Note::kCuts, free, end, kKeep);
  note_groups_when_due();
  note_ends(kKeep);
  offsets_.positions().cut(end);
  offsets_.positions().check_again();
}

/// A group that was lost with the tail comes back with its consumers' next pull, and looks new.
void OffsetCheck::note_groups(const GroupQueue& cut, std::int64_t end, bool has_all) {
  constexpr auto kKeep = Offsets::Keep::kAtSync;
  if (has_all) {
    std::set<std::string> names;
    for (const auto& [name, group] : groups_.table().groups) {
      names.insert(name);
    }
    for (const auto& [key, queues] : offsets_.table().offsets) {
      names.emplace(split_offset_key(key).second);
    }
    names.erase("");
    for (const std::string& name : names) {
      const std::int64_t first = offsets_.note(Note::kOlder, {name});
      offsets_.set_note(Note::kOlder, {name}, first < 0 ? end : std::min(first, end), kKeep);
    }
  }
  offsets_.set_note(Note::kListed, cut, has_all ? end : -1, kKeep);
}

/// A group that is created at its first use is served before it is on the disk, so any crash may take it.
void OffsetCheck::note_groups_when_due() {
  if (unlisted_ && offsets_.positions().now_ns() >= unlisted_->due_ns) {
    if (offsets_.note(Note::kCuts, unlisted_->key) == unlisted_->end) {
      note_groups(unlisted_->key, unlisted_->end, true);
    }
    unlisted_.reset();
  }
}

void OffsetCheck::store_cut() {
  if (log_.commits()) {
    proposed_.emplace(log_.tenure(), log_.log_bounds().frame_end);
  } else if (const auto kept = offsets_.sync()) {
    unmark();
  } else {
    log_warn("broker",
             "where the log may have lost its tail is not written yet reason=\"{}\"",
             kept.error().detail);
  }
}

/// Once the log has lost the place of a cut, a queue's end there cannot be found without a download.
void OffsetCheck::note_ends(Offsets::Keep keep) {
  const auto is_dispatched = [this](const auto& cut) {
    return log_.wait_dispatched(static_cast<std::uint64_t>(cut.second), log_.tenure(), {})
        .has_value();
  };
  if (const auto all = offsets_.notes(Note::kCuts, {});
      all.empty() || !std::ranges::all_of(all, is_dispatched)) {
    return;
  }
  std::set<std::tuple<std::string, std::string, std::int32_t>> noted;
  std::set<std::int32_t> cuts;
  for (const auto& [name, config] : topics_.table().topics) {
    const std::int32_t count = std::max(config.read_queue_count, config.write_queue_count);
    for (std::int32_t id = 0; id < count; ++id) {
      if (!may_outlive_log(log_, config, id)) {
        continue;
      }
      const std::string owner = Breaks::owner_of_ends(id);
      for (const auto& [cut, end] : Breaks(log_, offsets_, name, id).ends_to_note()) {
        offsets_.set_note(Note::kEnds, {owner, name, cut}, end, keep);
        noted.emplace(owner, name, cut);
        cuts.insert(cut);
      }
    }
  }
  offsets_.revise_notes(Note::kEnds, keep, [&](const GroupQueue& of, std::int64_t end) {
    return noted.contains({std::string(of.group), std::string(of.topic), of.queue_id}) ? end : -1;
  });
  offsets_.revise_notes(Note::kCuts, keep, [&](const GroupQueue& of, std::int64_t cut) {
    return std::cmp_less(cut, log_.log_bounds().min_phys) && !cuts.contains(of.queue_id) ? -1 : cut;
  });
}

void OffsetCheck::sweep() {
  constexpr auto kKeep = Offsets::Keep::kLikeCommit;
  note_ends(kKeep);
  offsets_.revise_notes(Note::kSeen, kKeep, [this](const GroupQueue& of, std::int64_t seen) {
    const std::int64_t first = Breaks(log_, offsets_, of.topic, of.queue_id).first();
    return first >= 0 && first <= seen ? seen : -1;
  });
  const bool has_cuts = !offsets_.notes(Note::kCuts, {}).empty();
  for (const Note kind : {Note::kListed, Note::kOlder, Note::kYounger}) {
    offsets_.revise_notes(kind, kKeep, [&](const GroupQueue& of, std::int64_t cut) {
      // A note has '!' for '@', so such a group cannot be looked up.
      return has_cuts &&
                     (of.group.empty() || of.group.find('!') != std::string_view::npos ||
                      groups_.find(of.group) != nullptr || !offsets_.topics_of(of.group).empty())
                 ? cut
                 : -1;
    });
  }
  keep_latest(Note::kTopicDeleted);
  keep_latest(Note::kDeleted);
}

void OffsetCheck::keep_latest(Note kind) {
  constexpr auto kKeep = Offsets::Keep::kLikeCommit;
  std::vector<std::int64_t> values;
  offsets_.revise_notes(kind, kKeep, [&](const GroupQueue&, std::int64_t value) {
    return values.emplace_back(value);
  });
  if (values.size() > kDeletionsKept) {
    std::ranges::sort(values);
    const std::int64_t oldest = values[values.size() - kDeletionsKept];
    offsets_.revise_notes(kind, kKeep, [oldest](const GroupQueue&, std::int64_t value) {
      return value < oldest ? -1 : value;
    });
  }
}

void OffsetCheck::fit(std::chrono::milliseconds timeout) {
  // A queue may lack entries until the log is dispatched.
  Result<> done = log_.wait_dispatched(log_.log_bounds().frame_end, log_.tenure(), timeout);
  std::size_t fitted = 0;
  for (const auto& [key, queues] : offsets_.table().offsets) {
    const auto [topic, group] = split_offset_key(key);
    // The transaction service checks its own positions. Offsets of a topic that does not exist are
    // looked at when it is created.
    if (group.empty() || topic.starts_with("RMQ_SYS_TRANS_") ||
        (topics_.find(topic) == nullptr && !is_light_name(topic))) {
      continue;
    }
    for (const auto& [queue_id, offset] : queues) {
      const std::int64_t end = end_of_queue(log_, topic, queue_id);
      if (offset <= end) {
        continue;
      }
      held_.try_emplace(std::string(topic), log_, std::string(topic));
      if (done.has_error()) {
        break;
      }
      keep_for_other_pair(log_, offsets_, key, offset);
      offsets_.commit(group, topic, queue_id, end);
      if (const GroupQueue of{group, topic, queue_id}; offsets_.note(Note::kPending, of) >= 0) {
        offsets_.set_note(Note::kPending, of, end, Offsets::Keep::kLikeCommit);
      }
      if (++fitted <= kFittedOffsetsLogged) {
        log_warn("broker",
                 "a committed offset is beyond the end of its queue, which has lost messages or "
                 "was deleted; the group continues at the end group={} topic={} queue={} "
                 "offset={} end={}",
                 quote_text(excerpt(group)),
                 quote_if_needed(excerpt(topic)),
                 queue_id,
                 offset,
                 end);
      }
    }
  }
  const auto within_queue = [this](const GroupQueue& of, std::int64_t offset) {
    return std::min(offset, end_of_queue(log_, of.topic, of.queue_id));
  };
  if (done.has_value()) {
    offsets_.revise_notes(Note::kFilterOffset, Offsets::Keep::kLikeCommit, within_queue);
    offsets_.revise_notes(Note::kFilterSince, Offsets::Keep::kLikeCommit, within_queue);
  }
  if (fitted > kFittedOffsetsLogged) {
    log_warn("broker", "committed offsets moved back to the end of their queue count={}", fitted);
  }
  if (lost_tail_.exchange(false) || fitted > 0) {
    note_cut();
    store_cut();
  }
  if (done.has_value() && !held_.empty() && !log_.commits()) {  // under Raft the log stores them
    done = offsets_.persist();
  }
  if (done.has_value() || held_.empty()) {
    held_.clear();
    return;
  }
  log_error("broker",
            "topics take no messages until the offsets beyond their ends are moved back count={} "
            "first={} reason=\"{}\"",
            held_.size(),
            quote_if_needed(excerpt(held_.begin()->first)),
            done.error().detail);
}

void drop_earlier_offsets(const Log& log, std::string_view topic, Offsets& offsets) {
  for (const std::string& group : offsets.groups_of(topic)) {
    const auto queues = offsets.queues_of(group, topic);
    if (std::any_of(queues.begin(), queues.end(), [&](const auto& queue) {
          return queue.second > end_of_queue(log, topic, queue.first);
        })) {
      offsets.remove(group, topic);
      log_warn("broker",
               "offsets of an earlier topic of this name are dropped group={} topic={}",
               quote_text(excerpt(group)),
               quote_if_needed(excerpt(topic)));
    }
  }
}

}  // namespace tenon::broker

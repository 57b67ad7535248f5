#include "topics.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <ranges>
#include <set>

namespace tenon::archive {
namespace {

/// The first offset whose message is not known to be older than the topic allows.
std::int64_t first_unexpired(const LocalLog& local, const Topic& topic, std::uint32_t id) {
  const QueueState& queue = topic.queues.at(id);
  const std::int64_t local_min = local.bounds(queue.handle).min_offset;
  std::int64_t first = queue.expired_below;
  for (const Piece& piece : queue_in(topic.archived.get(), id).pieces) {
    if (piece.last_ms >= topic.expiry_ms) {
      break;
    }
    first = std::max(first, std::min(piece.end, local_min));
  }
  const auto has_expired = [&](std::int64_t offset) {
    std::int64_t ms = 0;
    return local.time_of(queue.handle, offset, &ms) >= 0 ? std::optional(ms < topic.expiry_ms)
                                                         : std::nullopt;
  };
  // Trap: the search takes a record that it cannot read for an old one.
  std::int64_t found = 0;
  if (topic.policy.retention_ms > 0 && first < local.bounds(queue.handle).max_offset &&
      has_expired(std::max(first, local_min)).value_or(true) &&
      local.offset_by_time(queue.handle, topic.expiry_ms, TENON_BOUNDARY_LOWER, &found) >= 0 &&
      found > first && has_expired(found - 1).value_or(false)) {
    return found;
  }
  return first;
}

/// How far the pieces go on from an offset without a gap.
std::int64_t end_of_run(const ArchivedQueue& archived, std::int64_t from) {
  for (auto piece = std::ranges::upper_bound(archived.pieces, from, {}, &Span::end);
       piece != archived.pieces.end() && piece->first <= from;
       ++piece) {
    from = piece->end;
  }
  return from;
}

/// The topics of the broker and its features, in which no consumer group is kept waiting.
bool is_internal(std::string_view topic) {
  return proto::is_system_topic(topic) ||
         (topic.starts_with("TENON_") && topic != proto::kUndeliverableTopic);
}

std::int64_t oldest_to_upload_ms(const LocalLog& local, const TopicMap& topics) {
  std::int64_t oldest_ms = INT64_MAX;
  for (const auto& [name, topic] : topics) {
    for (const auto& [id, queue] : topic->queues) {
      const std::int64_t first = local.bounds(queue.handle).min_offset;
      if (std::int64_t ms = 0; topic->uploads && local.time_of(queue.handle, first, &ms) >= 0) {
        oldest_ms = std::min(oldest_ms, ms);
      }
    }
  }
  return oldest_ms;
}

}  // namespace

const ArchivedTopic* Topic::entry_in(const Catalog* catalog) const {
  const ArchivedTopic* entry = catalog == nullptr ? nullptr : catalog->find(name);
  return entry != nullptr && entry->since_phys >= deleted_at ? entry : nullptr;
}

const ArchivedQueue& queue_in(const ArchivedTopic* topic, std::uint32_t id) {
  static const ArchivedQueue kNone;
  return topic != nullptr && topic->queues.contains(id) ? topic->queues.at(id) : kNone;
}

const ArchivedQueue& Queue::archived() const {
  return queue_in(topic->archived.get(), id);
}

QueueState Queue::state() const {
  const auto found = topic->queues.find(id);
  return found == topic->queues.end() ? QueueState{} : found->second;
}

std::span<const Piece> Queue::pieces(std::int64_t from) const {
  const std::vector<Piece>& all = archived().pieces;
  return {std::ranges::upper_bound(all, std::max(from, expired_below()), {}, &Span::end),
          all.end()};
}

std::int64_t Queue::min_offset(const tenon_queue_bounds& local) const {
  std::int64_t first = topic->unknown ? 0 : local.min_offset;
  if (topic->archived && topic->policy.compacted) {
    first = 0;  // what compaction has removed is a gap, at which a reader may stand
  } else if (const auto live = pieces(); !live.empty()) {
    first = std::min(first, live.front().first);
  } else if (topic->archived && topic->may_have_more()) {
    first = std::min(first, archived().next);  // the master may have more than this node
  }
  return std::min(std::max(first, expired_below()), local.max_offset);
}

std::map<std::uint32_t, QueueState> find_queues(const LocalLog& local,
                                                std::string_view topic,
                                                std::uint32_t count) {
  std::map<std::uint32_t, QueueState> queues;
  for (std::uint32_t id = 0; id < count || queues.contains(id - 1); ++id) {
    if (const tenon_queue handle = local.find_queue(topic, id); handle != 0) {
      queues[id].handle = handle;
    }
  }
  return queues;
}

std::uint64_t position_from(const LocalLog& local, tenon_queue queue, std::int64_t offset) {
  for (std::int64_t next = offset; offset < local.bounds(queue).max_offset; offset = next) {
    tenon_index_entry entry{};
    std::size_t n = 0;
    ScopedHold held;
    const tenon_status status = local.index_read(queue, offset, &entry, 1, &n, &next, &held);
    if ((status != TENON_GAP && status != TENON_RANGE_LOW) || next <= offset) {
      return status >= 0 && n > 0 ? entry.phys : 0;
    }
  }
  return TENON_NO_LIMIT;
}

bool reuses_offsets(const LocalLog& local, tenon_queue queue, const ArchivedQueue& archived) {
  const tenon_queue_bounds bounds = local.bounds(queue);
  const std::int64_t last = std::min(archived.next, bounds.max_offset) - 1;
  if (last < bounds.min_offset) {
    return false;
  }
  tenon_index_entry entry{};
  std::size_t n = 0;
  std::int64_t next = 0;
  ScopedHold held;
  return local.index_read(queue, last, &entry, 1, &n, &next, &held) >= 0 &&
         entry.phys >= archived.below_phys;
}

Queue Topics::find(tenon_queue handle) const {
  const std::scoped_lock lock(mutex_);
  const auto found = queues_.find(handle);
  return found == queues_.end() ? Queue{} : found->second;
}

TopicPtr Topics::find(std::string_view name) const {
  const std::scoped_lock lock(mutex_);
  const auto found = topics_->find(name);
  return found == topics_->end() ? nullptr : found->second;
}

std::shared_ptr<const TopicMap> Topics::all() const {
  const std::scoped_lock lock(mutex_);
  return topics_;
}

void Topics::opened(std::string_view topic, std::uint32_t id, tenon_queue handle) {
  const std::scoped_lock lock(mutex_);
  if (const auto found = topics_->find(topic); found != topics_->end()) {
    queues_[handle] = {found->second, id};
    hints_[hint_of(handle)] = true;
  }
}

/// An archived topic that the table lacks keeps its policy: only a deletion ends it.
void Topics::read_settings(const Catalog* catalog) {
  config_version_ = context_.broker.log().state().config_version;
  settings_.clear();
  // Trap: the tables can become doubtful, or sound, while they are read.
  bool doubtful = context_.broker.flag(kTablesDoubtful);
  std::set<std::string> unconfirmed;
  std::map<std::string, std::int64_t> ignored_ms;
  const auto planned = plan();
  if (catalog != nullptr) {
    for (const auto& [name, topic] : catalog->topics) {
      settings_[name].policy = topic.policy;
    }
  }
  context_.for_each_config(
      TENON_CONFIG_TOPIC, [&](std::string_view name, std::string_view json) TENON_UNCHECKED {
        const ArchivedTopic* entry = catalog == nullptr ? nullptr : catalog->find(name);
        if (auto found =
                settings_for(context_, name, json, entry != nullptr ? entry->policy : Policy{});
            found.policy != Policy{} || entry != nullptr || planned->copy_from.contains(name) ||
            awaited_.unread.contains(name) ||
            (awaited_.may_have_unread(name) && !is_internal(name))) {
          found.queue_count = queue_count_of(json);
          settings_[std::string(name)] = std::move(found);
        }
        if (entry != nullptr && is_unconfirmed(context_, name, json)) {
          unconfirmed.emplace(name);
        }
        if (const std::int64_t ms = ignored_retention_ms(json); ms > 0 && entry == nullptr) {
          ignored_ms.emplace(name, ms);
        }
      });
  {
    const std::scoped_lock lock(mutex_);
    ignored_ms_ = std::move(ignored_ms);
  }
  doubtful = doubtful || context_.broker.flag(kTablesDoubtful);
  doubts_tables_ = doubtful;
  if (catalog != nullptr && (doubtful || !unconfirmed.empty())) {
    auto rows = archived_rows(*catalog);
    for (const auto& [name, topic] : catalog->topics) {
      if (doubtful || unconfirmed.contains(name)) {
        keep_at_least(settings_[name], topic.policy, rows[name]);
      }
    }
  }
}

std::vector<std::string> Topics::cut_short() const {
  const std::int64_t kept_ms = context_.broker_retention_ms();
  std::vector<std::string> names;
  const std::scoped_lock lock(mutex_);
  for (const auto& [name, ms] : ignored_ms_) {
    if (ms > kept_ms) {
      names.push_back(name);
    }
  }
  return names;
}

std::uint64_t Topics::deleted_at(std::string_view name) const {
  const auto find_in = [name](const DeletedTopics& deleted) -> std::uint64_t {
    const auto found = deleted.find(name);
    return found == deleted.end() ? 0 : found->second;
  };
  const std::uint64_t log_min = context_.local.log_bounds().min_phys;
  std::uint64_t phys = 0;
  if (context_.local.call(context_.local.api.deleted_at, plugin::str(name), &phys) < 0) {
    phys = find_in(deletions_);
  }
  if (phys > log_min) {
    return phys;
  }
  const std::uint64_t ended = find_in(ended_);  // one above the minimum was cut
  return std::max(ended <= log_min ? ended : 0,
                  known_.last ? find_in(known_.last->notes.deleted) : 0);
}

TopicPtr Topics::make_topic(const std::string& name,
                            const TopicSettings& settings,
                            bool thorough) const {
  const TopicPtr before = find(name);
  Topic topic{name, settings.policy, is_archived(context_, settings.policy)};
  topic.bytes_max = settings.bytes_max;
  topic.follows = settings.follows;
  topic.deleted_at = deleted_at(name);
  if (const ArchivedTopic* entry = topic.entry_in(known_.catalog.get())) {
    topic.archived = {known_.catalog, entry};
    if (settings.lost) {
      topic.policy = entry->policy;
      topic.uploads = is_archived(context_, topic.policy);
    }
  } else {
    topic.uploads = topic.uploads && context_.broker.has_topic(name);
    topic.unknown = topic.uploads && (!known_.current() || known_.lead == 0);
  }
  topic.awaits_catalog = awaited_.may_have_unread(name);
  topic.unknown = topic.unknown || (topic.awaits_catalog && !topic.archived);
  topic.copies = !topic.uploads && plan()->copy_from.contains(name);
  const bool has_own = topic.policy.retention_ms > 0;
  const std::int64_t kept_ms = has_own ? topic.policy.retention_ms : context_.broker_retention_ms();
  topic.seen_ms = context_.broker.trusted_ms(kept_ms);
  if (doubts_tables_) {
    topic.bytes_max = 0;
  } else if (has_own ||
             !(topic.policy.compacted || context_.broker.flag("retention.keep_unconsumed"))) {
    topic.expiry_ms = topic.seen_ms - kept_ms;
  }
  const bool probes = before ? thorough && topic.uploads : topic.policy != Policy{};
  std::uint32_t count = probes ? kProbedQueues : 0;
  if (before && !before->queues.empty()) {
    count = std::max(count, before->queues.rbegin()->first + 1);
  }
  if (topic.archived && !topic.archived->queues.empty()) {
    count = std::max(count, std::min(topic.archived->queues.rbegin()->first + 1, kProbedQueues));
  }
  find_states(topic, std::max(count, settings.queue_count));
  return std::make_shared<const Topic>(std::move(topic));
}

void Topics::find_states(Topic& topic, std::uint32_t count) const {
  const LocalLog& local = context_.local;
  const ArchivedTopic* safe = doubts_catalog_ ? nullptr : topic.entry_in(known_.safe.get());
  topic.queues = find_queues(local, topic.name, count);
  for (auto& [id, queue] : topic.queues) {
    // Within an object expiry is coarser than in the log, and the minimum must not move back.
    if (const Queue old = find(queue.handle); old.topic && old.topic->policy == topic.policy &&
                                              old.topic->deleted_at >= topic.deleted_at &&
                                              old.topic->expiry_ms <= topic.expiry_ms) {
      queue.expired_below = std::min(old.expired_below(), local.bounds(queue.handle).max_offset);
    }
    queue.expired_below = first_unexpired(local, topic, id);
    if (!topic.uploads) {
      const ArchivedQueue& archived = queue_in(topic.archived.get(), id);
      const std::int64_t first =
          std::max(local.bounds(queue.handle).min_offset, queue.expired_below);
      queue.copied =
          reuses_offsets(local, queue.handle, archived)
              ? first
              : std::min(end_of_run(queue_in(safe, id), first), end_of_run(archived, first));
    }
  }
}

void Topics::publish(TopicMap topics) {
  auto shared = std::make_shared<const TopicMap>(std::move(topics));
  std::unordered_map<tenon_queue, Queue> queues;
  for (const auto& [name, topic] : *shared) {
    for (const auto& [id, queue] : topic->queues) {
      queues[queue.handle] = {topic, id};
      hints_[hint_of(queue.handle)] = true;
    }
  }
  const std::scoped_lock lock(mutex_);
  topics_.swap(shared);
  queues_.swap(queues);
  any_ = !topics_->empty();
}

bool Topics::follow(UnreadPlan plan) {
  const std::scoped_lock lock(refresh_mutex_);
  if (plan == offered_) {
    return false;
  }
  offered_ = std::move(plan);
  rebuild(false);
  return true;
}

std::shared_ptr<const UnreadPlan> Topics::plan() const {
  const std::scoped_lock lock(mutex_);
  return plan_;
}

/// @return whether other topics are to be copied now
bool Topics::take_plan() {
  if (offered_.lead != known_.lead || context_.broker.flag(kTablesDoubtful)) {
    offered_ = {};
  }
  const std::scoped_lock lock(mutex_);
  if (*plan_ == offered_) {
    return false;
  }
  const auto before = std::exchange(plan_, std::make_shared<const UnreadPlan>(offered_));
  return !std::ranges::equal(std::views::keys(before->copy_from),
                             std::views::keys(offered_.copy_from));
}

void Topics::rebuild(bool thorough) {
  const CatalogPtr before = std::exchange(known_, markers_.known()).catalog;
  const std::int64_t before_ms = std::exchange(refreshed_ms_, context_.steady_ms());
  const bool copies_others = take_plan();
  const MarkerNotes awaited = std::exchange(awaited_, known_.awaited());
  if (before != known_.catalog || copies_others || awaited != awaited_ ||
      doubts_tables_ != context_.broker.flag(kTablesDoubtful) ||
      config_version_ != context_.broker.log().state().config_version) {
    read_settings(known_.catalog.get());
    thorough = true;
  }
  if (thorough && (!settings_.empty() || known_.safe || known_.last)) {
    deletions_ = deleted_topics(context_.local);
  }
  if (before != known_.catalog) {
    ended_.clear();
  }
  TopicMap topics;
  DeletedTopics ended;
  for (const auto& [name, settings] : settings_) {
    const TopicPtr& topic = topics[name] = make_topic(name, settings, thorough);
    if (!topic->archived && known_.catalog && known_.catalog->find(name) != nullptr) {
      ended[name] = topic->deleted_at;
    }
  }
  ended_ = std::move(ended);
  advance_clock(topics, before != known_.catalog, refreshed_ms_ - before_ms);
  publish(std::move(topics));
}

/// The clock may have jumped while the broker was down, so the time goes on from the catalog's, or
/// without one from the oldest message that awaits its upload.
void Topics::advance_clock(const TopicMap& topics, bool new_catalog, std::int64_t passed_ms) {
  const std::int64_t now_ms = context_.host.wall_ms();
  const bool has_catalog = known_.catalog && !known_.catalog->topics.empty();
  if (has_catalog && new_catalog) {
    trusted_ms_ = known_.catalog->trusted_ms;
  } else if (!has_catalog &&
             std::ranges::none_of(topics, [](const auto& one) { return one.second->writes(); })) {
    trusted_ms_ = 0;
  } else if (trusted_ms_ == 0) {
    trusted_ms_ = std::min(now_ms, oldest_to_upload_ms(context_.local, topics));
  } else {
    trusted_ms_ = trust_by_degrees(trusted_ms_, now_ms, passed_ms);
  }
}

Topic Topics::as_trusted(Topic topic) const {
  if (const std::int64_t doubted_ms = topic.seen_ms - deletion_ms(trusted_ms(), topic.seen_ms);
      doubted_ms > 0) {
    topic.expiry_ms -= doubted_ms;
    for (auto& [id, queue] : topic.queues) {
      queue.expired_below = 0;
      queue.expired_below = first_unexpired(context_.local, topic, id);
    }
  }
  return topic;
}

void Topics::refresh() {
  const std::scoped_lock lock(refresh_mutex_);
  rebuild(true);
}

void Topics::refresh_if_due() {
  const std::scoped_lock lock(refresh_mutex_);
  const ArchiveState now = markers_.known();
  if (now.catalog != known_.catalog || now.safe != known_.safe ||
      now.current() != known_.current() || now.awaited() != awaited_ || now.lead != known_.lead ||
      context_.steady_ms() - refreshed_ms_ >= 1000 ||
      config_version_ != context_.broker.log().state().config_version) {
    rebuild(false);
  }
}

tenon_status Topics::changing(std::string_view name, const std::function<tenon_status()>& change) {
  const std::scoped_lock lock(refresh_mutex_);
  const tenon_status status = change();
  // The storage may have read of the deletion in the log before it is told.
  const TopicPtr topic = name.empty() ? nullptr : find(name);
  if ((status != TENON_UNCHANGED || (topic && topic->deleted_at < deleted_at(name))) &&
      (name.empty() ? any() : settings_.contains(name))) {
    rebuild(true);
  }
  return status;
}

/// The queue is known here before a reader can be told that it begins at `next`.
tenon_status Topics::seed(tenon_str topic, std::uint32_t id, std::int64_t next, tenon_error* err) {
  const std::scoped_lock lock(refresh_mutex_);
  if (const std::string_view name = plugin::text(topic); settings_.contains(name)) {
    if (const tenon_queue handle = context_.local.open_queue(name, id); handle != 0) {
      opened(name, id, handle);
    }
  }
  return context_.local.call(context_.local.api.seed_queue, topic, id, next, err);
}

/// The marker, and the deletions that neither it nor its catalog has.
std::uint64_t Topics::floor_of_markers() const {
  if (!known_.in_use() && (!known_.safe || known_.safe->topics.empty())) {
    return TENON_NO_LIMIT;
  }
  const std::optional<Marker>& marker = known_.safe_marker;
  // With no sign of any archived topic, it may be the table that is missing.
  if (!marker || (!known_.safe && settings_.empty() && marker->notes.deleted.empty())) {
    return 0;
  }
  const bool is_read = known_.safe && known_.safe->self == marker->catalog;
  std::uint64_t floor = marker->phys;
  for (const auto& [name, phys] : deletions_) {
    const ArchivedTopic* entry = is_read ? known_.safe->find(name) : nullptr;
    const bool matters =
        is_read ? entry != nullptr && entry->since_phys < phys : phys >= marker->notes.checked_phys;
    if (matters && phys > 0 && !marker->notes.carries(name, phys)) {
      floor = std::min(floor, phys - 1);
    }
  }
  return floor;
}

std::uint64_t Topics::floor() {
  const LocalLog& local = context_.local;
  const tenon_log_bounds log = local.log_bounds();
  const std::scoped_lock lock(refresh_mutex_);
  rebuild(true);
  std::uint64_t floor = floor_of_markers();
  for (const auto topics = all(); const auto& [name, topic] : *topics) {
    if (!topic->writes()) {
      continue;
    }
    // A catalog that is being written may have the topic of before its deletion.
    if (topic->deleted_at > log.min_phys && topic->entry_in(known_.safe.get()) == nullptr &&
        !(known_.safe_marker && known_.safe_marker->notes.carries(name, topic->deleted_at))) {
      floor = std::min(floor, topic->deleted_at - 1);
    }
    if (!topic->uploads) {
      continue;  // the broker keeps its messages until `copied` has passed them
    }
    floor = std::min(floor, log.dispatched);
    for (const Topic trusted = as_trusted(*topic); const auto& [id, queue] : trusted.queues) {
      const ArchivedQueue& archived = queue_in(topic->entry_in(known_.safe.get()), id);
      const std::int64_t next =
          reuses_offsets(local, queue.handle, archived)
              ? 0
              : std::max(doubts_catalog_ ? 0 : archived.next, queue.expired_below);
      floor = std::min(floor, position_from(local, queue.handle, next));
    }
  }
  return floor;
}

}  // namespace tenon::archive

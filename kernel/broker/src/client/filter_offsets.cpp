#include "client/filter_offsets.h"

#include "log/position_check.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <algorithm>
#include <mutex>
#include <utility>

namespace tenon::broker {
namespace {

/// Of one queue, beside the owner. The members with a further filter share the owner's offset.
constexpr std::size_t kOtherFiltersMax = 15;

std::int64_t owner_mark(std::string_view name) {
  return crc32(as_bytes(name));
}

}  // namespace

std::vector<FilterOffset> FilterOffsets::Table::all() const {
  std::vector<FilterOffset> filters = others;
  filters.push_back(owner);
  filters.back().offset = std::max(owner.offset, committed);
  return filters;
}

std::int64_t FilterOffsets::Table::passed_over() const {
  const std::int64_t reached = std::max(owner.offset, committed);
  std::int64_t most = 0;
  for (const FilterOffset& one : others) {
    most = std::max(most, std::min(reached, one.until) - one.offset);
  }
  return most;
}

FilterOffset* FilterOffsets::Table::find(std::string_view name) {
  const auto found = std::ranges::find(others, name, &FilterOffset::name);
  return found != others.end() ? &*found : nullptr;
}

std::optional<FilterOffsets::Table> FilterOffsets::load(const GroupQueue& queue) const {
  const std::int64_t mark = d_.offsets.note(Note::kFilterOwner, queue);
  if (mark < 0) {
    return std::nullopt;
  }
  Table table{.committed = d_.offsets.query(queue.group, queue.topic, queue.queue_id)};
  for (std::string& name : d_.offsets.filter_names(queue.group, queue.topic)) {
    const std::string group = fmt::format("{} {}", queue.group, name);
    const GroupQueue own{group, queue.topic, queue.queue_id};
    const std::int64_t until = d_.offsets.note(Note::kFilterUntil, own);
    const FilterOffset one{.name = std::move(name),
                           .offset = d_.offsets.note(Note::kFilterOffset, own),
                           .since = d_.offsets.note(Note::kFilterSince, own),
                           .until = until < 0 ? FilterOffset::kOpen : until};
    if (one.offset >= 0) {
      (owner_mark(one.name) == mark ? table.owner : table.others.emplace_back()) = one;
    }
  }
  return table;
}

/// A table with the owner alone is not stored.
void FilterOffsets::store(const GroupQueue& queue, const Table& table) {
  constexpr auto kKeep = Offsets::Keep::kLikeCommit;
  const auto put = [&](const FilterOffset& one) {
    const std::string group = fmt::format("{} {}", queue.group, one.name);
    const GroupQueue own{group, queue.topic, queue.queue_id};
    const std::int64_t until = one.until == FilterOffset::kOpen ? -1 : one.until;
    d_.offsets.set_note(Note::kFilterOffset, own, one.offset, kKeep);
    d_.offsets.set_note(Note::kFilterSince, own, one.since > one.offset ? one.since : -1, kKeep);
    d_.offsets.set_note(Note::kFilterUntil, own, until, kKeep);
  };
  const bool is_kept = !table.others.empty();
  for (const std::string& name : d_.offsets.filter_names(queue.group, queue.topic)) {
    if (!is_kept || (name != table.owner.name &&
                     std::ranges::count(table.others, name, &FilterOffset::name) == 0)) {
      put({.name = name, .offset = -1, .since = -1});
    }
  }
  if (is_kept) {
    put(table.owner);
    std::ranges::for_each(table.others, put);
  }
  d_.offsets.set_note(
      Note::kFilterOwner, queue, is_kept ? owner_mark(table.owner.name) : -1, kKeep);
}

FilterOffsets::Table FilterOffsets::complete(const GroupQueue& queue,
                                             const std::set<std::string>& present,
                                             const FilterOffset& puller) {
  std::optional<Table> table = load(queue);
  if (d_.log.is_replica()) {
    return table.value_or(Table());
  }
  if (!table) {
    const std::int64_t committed = d_.offsets.query(queue.group, queue.topic, queue.queue_id);
    const std::int64_t from = committed >= 0 ? committed : puller.offset;
    if (puller.name.empty() || from < 0 || d_.topics.find(queue.topic) == nullptr) {
      return {};
    }
    table = {.owner = {.name = puller.name, .offset = from}, .committed = committed};
  }
  FilterOffset first{.offset = INT64_MAX};
  for (const FilterOffset& one : table->all()) {
    first.offset = std::min(first.offset, one.offset < one.until ? one.offset : INT64_MAX);
    first.since = std::max(first.since, one.offset);
  }
  bool has_changed = false;
  for (const std::string& name : present) {
    if (FilterOffset* const known = table->find(name)) {
      has_changed |= std::exchange(known->until, FilterOffset::kOpen) != FilterOffset::kOpen;
    } else if (name != table->owner.name && table->others.size() < kOtherFiltersMax &&
               d_.offsets.has_room_for_notes()) {
      table->others.emplace_back(first).name = name;
      has_changed = true;
    }
  }
  if (has_changed) {
    store(queue, *table);
  }
  return *std::move(table);
}

void FilterOffsets::follow_members(std::string_view group) {
  if (!d_.consumers.has_mismatch(group)) {
    return;
  }
  for (const std::string& topic : d_.offsets.topics_of(group)) {
    const std::set<std::string> present = connected({group, topic});
    for (const auto& [id, committed] : d_.offsets.queues_of(group, topic)) {
      const GroupQueue queue{group, topic, id};
      const std::string puller = filter_of(queue, d_.offsets.positions().find(queue).puller);
      const std::scoped_lock lock(mutex_);
      complete(queue, present, {.name = puller, .offset = committed});
    }
  }
}

bool FilterOffsets::concerns(const GroupQueue& queue) const {
  return d_.offsets.note(Note::kFilterOwner, queue) >= 0 || d_.consumers.has_mismatch(queue.group);
}

void FilterOffsets::hand_over(const GroupQueue& queue,
                              Table& table,
                              FilterOffset& next,
                              std::int64_t offset) {
  table.owner.offset = std::max(table.owner.offset, table.committed);
  next.offset = table.committed = offset;
  std::swap(table.owner, next);
  PositionCheck(d_.log, d_.offsets, queue).end_reset();  // it was meant for the one before
  store(queue, table);
  d_.offsets.commit(queue.group, queue.topic, queue.queue_id, offset);
}

FilterOffsets::Turn FilterOffsets::pull(const GroupQueue& queue, const Pull& pull) {
  const WantedPtr wanted = d_.consumers.wanted_by(pull.connection, queue.group);
  const std::string name = wanted != nullptr ? filter_name(*wanted, queue.topic) : "";
  if (name.empty()) {
    return {.needs_heartbeat = wanted == nullptr && !pull.has_subscription && table(queue)};
  }
  const std::set<std::string> present = connected(queue);
  FilterOffset own{.name = name};
  std::vector<FilterOffset> all;
  if (const std::scoped_lock lock(mutex_); present.contains(name)) {
    Table table = complete(queue, present, {.name = name, .offset = pull.offset});
    FilterOffset* const other = table.find(name);
    if (other != nullptr && pull.is_new && !d_.log.is_replica()) {
      if (const std::int64_t start = readable(queue, other->offset); pull.offset > start) {
        return {.resume = start};
      }
      hand_over(queue, table, *other, readable(queue, pull.offset));
    }
    if (!table.others.empty() && (other != nullptr || name == table.owner.name)) {
      own = name == table.owner.name ? table.owner : *other;
      all = table.all();
    }
  }
  const auto waits_for = [&](const FilterOffset& other) {
    return pull.is_ordered && other.until == FilterOffset::kOpen;
  };
  const GroupPtr group = d_.groups.find(queue.group);
  return {.share =
              Shares(d_.filters, group.get(), queue.topic, all).of(own, pull.offset, waits_for)};
}

std::optional<std::int64_t> FilterOffsets::start(const GroupQueue& queue,
                                                 std::uint64_t connection) const {
  std::optional<Table> known = table(queue);
  const FilterOffset* const own = known ? known->find(filter_of(queue, connection)) : nullptr;
  return own != nullptr ? std::optional(readable(queue, own->offset)) : std::nullopt;
}

/// A connection that is no member may be the owner's after a restart, or that of a member that has left.
/// The latter would move an owner that catches up past what is set aside for it.
Result<bool> FilterOffsets::takes_commit(const GroupQueue& queue, std::uint64_t connection) const {
  std::optional<Table> known = table(queue);
  if (!known) {
    return true;
  }
  if (const std::string name = filter_of(queue, connection); !name.empty()) {
    return known->find(name) == nullptr;
  }
  const std::int64_t reached = std::max(known->owner.offset, known->committed);
  const auto is_ahead = [reached](const FilterOffset& one) { return one.offset > reached; };
  if (std::ranges::any_of(known->others, is_ahead) &&
      connection != d_.offsets.positions().find(queue).puller) {
    return Error{Errc::kStale,
                 "a member is reading what was set aside for its filter, so only it may commit; "
                 "reset the offset to move it"};
  }
  return true;
}

void FilterOffsets::forget(const GroupQueue& queue) {
  revise(queue, [](Table& table) { table.others.clear(); });
}

void FilterOffsets::for_each_queue(const std::function<void(const GroupQueue&)>& visit) const {
  d_.offsets.revise_notes(
      Note::kFilterOwner, Offsets::Keep::kLikeCommit, [&](const GroupQueue& of, std::int64_t mark) {
        visit(of);
        return mark;
      });
}

std::optional<FilterOffsets::Table> FilterOffsets::table(const GroupQueue& queue) const {
  if (d_.offsets.note(Note::kFilterOwner, queue) < 0) {
    return std::nullopt;
  }
  const std::scoped_lock lock(mutex_);
  return load(queue);
}

void FilterOffsets::revise(const GroupQueue& queue, const std::function<void(Table&)>& change) {
  const std::scoped_lock lock(mutex_);
  if (std::optional<Table> table = load(queue); table && !d_.log.is_replica()) {
    change(*table);
    store(queue, *table);
  }
}

std::set<std::string> FilterOffsets::connected(const GroupQueue& queue) const {
  std::set<std::string> names;
  for (const WantedPtr& wanted : d_.consumers.wanted_by_pullers(queue.group)) {
    names.insert(filter_name(*wanted, queue.topic));
  }
  names.erase("");
  return names;
}

std::string FilterOffsets::filter_of(const GroupQueue& queue, std::uint64_t connection) const {
  const WantedPtr wanted = d_.consumers.wanted_by(connection, queue.group);
  return wanted != nullptr ? filter_name(*wanted, queue.topic) : "";
}

std::int64_t FilterOffsets::readable(const GroupQueue& queue, std::int64_t offset) const {
  const auto id = static_cast<std::uint32_t>(queue.queue_id);
  return std::max(offset, d_.log.bounds(d_.log.find_queue(queue.topic, id)).min_offset);
}

}  // namespace tenon::broker

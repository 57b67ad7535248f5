#include "retention/set_aside.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/base/endian.h"
#include "tenon/proto/message.h"

#include <algorithm>
#include <mutex>
#include <set>

namespace tenon::broker {
namespace {

/// These two bound the memory and the time for one filter and queue.
constexpr std::size_t kTalliedMax = 100'000;
constexpr int kSearchReadsMax = 10'000;

tenon_queue handle_of(const Log& log, const GroupQueue& queue) {
  return log.find_queue(queue.topic, static_cast<std::uint32_t>(queue.queue_id));
}

/// Two filters may be owed the same message.
template <class Tallies>
std::int64_t count_below(const Tallies& tallies, std::int64_t end) {
  std::vector<std::int64_t> all;
  for (const auto& [name, tally] : tallies) {
    all.insert(all.end(), tally.offsets.begin(), std::ranges::lower_bound(tally.offsets, end));
  }
  std::ranges::sort(all);
  return std::ranges::unique(all).begin() - all.begin();
}

/// A filter that is owed nothing still tells those behind it what is consumed.
void drop_settled(FilterOffsets::Table& table) {
  std::int64_t lowest = INT64_MAX;
  for (const FilterOffset& one : table.all()) {
    lowest = std::min(lowest, one.offset < one.until ? one.offset : INT64_MAX);
  }
  std::erase_if(table.others, [lowest](const FilterOffset& one) {
    return one.until <= one.offset && one.offset <= lowest;
  });
}

}  // namespace

void SetAside::search_on(const Shares& shares,
                         const FilterOffset& own,
                         const GroupQueue& queue,
                         std::int64_t end,
                         Tally& tally) const {
  const PullRead read{.queue = handle_of(filters_.deps().log, queue),
                      .max_count = static_cast<std::int32_t>(config_.pull_count_memory),
                      .may_block = true,
                      .queue_id = queue.queue_id};
  for (int reads = 0;
       reads < kSearchReadsMax && tally.searched_to < end && tally.offsets.size() < kTalliedMax;
       ++reads) {
    Share share = shares.of(own, tally.searched_to);
    share.end = std::min(share.end, end);
    PullResult result;
    if (share.from < end) {
      pulls_.read(share.applied_to(read), result);
    }
    const std::int64_t next = share.from < end ? result.next_offset : end;
    if (result.failed || next <= tally.searched_to) {
      return;
    }
    for (const tenon_view& view : result.views) {
      tally.offsets.push_back(load_be<std::int64_t>(view.ptr + proto::kRecordQueueOffsetAt));
    }
    tally.searched_to = next;
  }
}

/// Only what the owner has passed is searched, since it may yet consume the rest.
void SetAside::search(const GroupQueue& queue,
                      const FilterOffsets::Table& table,
                      Tallies& tallies) const {
  const FilterOffsets::Deps& d = filters_.deps();
  const std::int64_t oldest = d.log.bounds(handle_of(d.log, queue)).min_offset;
  const std::vector<FilterOffset> all = table.all();
  const GroupPtr group = d.groups.find(queue.group);
  const Shares shares(d.filters, group.get(), queue.topic, all);
  Tallies kept;
  for (const FilterOffset& one : table.others) {
    Tally& tally = kept[one.name] = std::move(tallies[one.name]);
    if (tally.owner != table.owner.name || tally.first() != one.offset) {
      tally = {table.owner.name, one.offset, {}, tally.absent_since_ms};
    }
  }
  tallies = std::move(kept);
  losses_.add(queue.group, queue.topic, count_below(tallies, oldest));
  for (const FilterOffset& one : table.others) {
    Tally& tally = tallies[one.name];
    tally.offsets.erase(tally.offsets.begin(), std::ranges::lower_bound(tally.offsets, oldest));
    tally.searched_to = std::max(tally.searched_to, oldest);
    search_on(shares, one, queue, std::min(all.back().offset, one.until), tally);
  }
}

/// Members get as long to return as a silent client stays connected.
void SetAside::move_on(const GroupQueue& queue,
                       FilterOffsets::Table& table,
                       Tallies& tallies) const {
  const Log& log = filters_.deps().log;
  const std::set<std::string> present = filters_.connected(queue);
  const std::int64_t now_ms = steady_ms(clock_);
  table.owner.offset = std::max(table.owner.offset, table.committed);
  for (FilterOffset& one : table.others) {
    Tally& tally = tallies[one.name];
    one.offset = std::max(one.offset, tally.first());
    tally.absent_since_ms = tally.absent_since_ms.value_or(now_ms);
    if (present.contains(one.name)) {
      tally.absent_since_ms.reset();
      one.until = FilterOffset::kOpen;
    } else if (now_ms - *tally.absent_since_ms >= config_.channel_expired_ms) {
      one.until = std::min(one.until, log.bounds(handle_of(log, queue)).max_offset);
    }
  }
  drop_settled(table);
}

SetAside::Needs SetAside::review() {
  const FilterOffsets::Deps& d = filters_.deps();
  std::map<Place, Tallies> before = std::exchange(tallies_, {});
  Needs needs;
  Counts counts;
  filters_.for_each_queue([&](const GroupQueue& queue) {
    if (d.topics.find(queue.topic) == nullptr) {
      filters_.forget(queue);
    }
    if (const auto seen = filters_.table(queue); seen && !d.log.is_replica()) {
      const Place place(queue.group, queue.topic, queue.queue_id);
      Tallies& tallies = tallies_[place] = std::move(before[place]);
      search(queue, *seen, tallies);
      filters_.revise(queue, [&](FilterOffsets::Table& table) {
        if (table.owner == seen->owner && table.others == seen->others) {
          move_on(queue, table, tallies);
        }
      });
      counts[{std::get<0>(place), std::get<1>(place)}] += count_below(tallies, INT64_MAX);
    }
    const auto left = filters_.table(queue).value_or(FilterOffsets::Table());
    for (const FilterOffset& one : left.others) {
      if (one.offset < one.until) {
        const bool has_members = one.until == FilterOffset::kOpen;
        needs.emplace(queue.topic,
                      Need{std::string(queue.group), queue.queue_id, one.offset, has_members});
      }
    }
  });
  const std::scoped_lock lock(mutex_);
  counts_ = std::move(counts);
  return needs;
}

bool SetAside::has(const GroupQueue& queue, std::int64_t offset) const {
  const FilterOffsets::Deps& d = filters_.deps();
  const auto table = filters_.table(queue).value_or(FilterOffsets::Table());
  const std::vector<FilterOffset> all = table.all();
  const GroupPtr group = d.groups.find(queue.group);
  const Shares shares(d.filters, group.get(), queue.topic, all);
  Tally tally;
  for (const FilterOffset& one : table.others) {
    if (one.is_owed(offset) && offset < all.back().offset) {
      tally.searched_to = offset;
      search_on(shares, one, queue, offset + 1, tally);
    }
  }
  return !tally.offsets.empty();
}

std::optional<std::int64_t> SetAside::count(std::string_view group, std::string_view topic) const {
  const std::scoped_lock lock(mutex_);
  const auto found = counts_.find({std::string(group), std::string(topic)});
  return found != counts_.end() ? std::optional(found->second) : std::nullopt;
}

}  // namespace tenon::broker

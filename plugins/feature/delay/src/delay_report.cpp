#include "delay_report.h"

#include "tenon/feature/waiting_page.h"

#include <algorithm>
#include <vector>

namespace tenon::feature {
namespace {

constexpr std::uint64_t kRetryCountNs = 200'000'000;

std::int64_t first_waiting(const Log& log, const DelayOffsets& delivered, std::int32_t level) {
  const auto found = delivered.find(level);
  return std::max(found == delivered.end() ? 0 : found->second,
                  log.bounds(find_delay_queue(log, level)).min_offset);
}

std::optional<proto::MessageView> delayed_record(Records& reader, const tenon_index_entry& entry) {
  const tenon_extent extent{entry.phys, entry.bytes, 0};
  return reader.fetch({&extent, 1}) ? reader.record(0) : std::nullopt;
}

/// The entries of all levels, merged by their time.
class LevelMerge {
 public:
  explicit LevelMerge(const Log& log)
      : log_(log) {}

  /// Takes in the level's first entry from `offset` on, if there is one.
  void add(std::int32_t level, std::int64_t offset) {
    const tenon_queue queue = find_delay_queue(log_, level);
    if (offset >= log_.bounds(queue).max_offset) {
      return;
    }
    if (read_entries(log_, queue, offset, slice_)) {
      heads.emplace(slice_.entries[0].tags_code, Head{{level, slice_.first}, slice_.entries[0]});
    } else {
      failed = true;
    }
  }

  struct Head {
    DelayEntry place{};
    tenon_index_entry entry{};
  };
  std::multimap<std::int64_t, Head> heads{};
  bool failed = false;

 private:
  const Log& log_;
  QueueSlice slice_{};
};

}  // namespace

Reply list_delayed(Broker& broker,
                   const DelayLevels& levels,
                   const DelayOffsets& delivered,
                   const Request& request) {
  const Log& log = broker.log();
  WaitingPage page(broker, request);
  auto next = page.cursor();  // an offset for each level
  if (!next) {
    return WaitingPage::bad_cursor();
  }
  const auto next_of = [&next](std::int32_t level) -> std::int64_t& {
    next->resize(std::max(next->size(), static_cast<std::size_t>(level)));
    return (*next)[static_cast<std::size_t>(level - 1)];
  };
  LevelMerge merge(log);
  for (std::int32_t level = 1; level <= std::max(levels.max_level(), kLevelsLookedFor); ++level) {
    if (level <= levels.max_level() || find_delay_queue(log, level) != 0) {
      merge.add(level, std::max(next_of(level), first_waiting(log, delivered, level)));
    }
  }
  Records reader(log);
  for (bool full = false; !full && !merge.heads.empty(); full = page.is_full()) {
    const auto [place, entry] = merge.heads.begin()->second;
    merge.heads.erase(merge.heads.begin());
    next_of(place.level) = place.offset + 1;
    merge.add(place.level, place.offset + 1);
    if (const auto m = delayed_record(reader, entry)) {
      page.offer(*m,
                 is_waiting_retry(*m) ? "retry_waiting" : "delayed",
                 delay_due_ms(levels, place.level, entry, m->store_ms),
                 entry.tags_code,
                 *next);
    }
  }
  if (merge.failed) {
    return {proto::ResponseCode::kSystemError, "the queue of a delay level cannot be read"};
  }
  return merge.heads.empty() ? page.finish(*next, std::nullopt)
                             : page.finish(*next, merge.heads.begin()->first);
}

void RetryCounter::Level::begin_at(std::int64_t offset) {
  const auto kept =
      offset < first || offset > end() ? is_retry.end() : is_retry.begin() + (offset - first);
  retries -= std::count(is_retry.begin(), kept, true);
  is_retry.erase(is_retry.begin(), kept);
  first = offset;
}

bool RetryCounter::Level::read_more(const Log& log, tenon_queue queue) {
  QueueSlice slice;
  if (!read_entries(log, queue, end(), slice)) {
    return false;
  }
  is_retry.resize(static_cast<std::size_t>(slice.first - first));
  Records reader(log);
  for (const tenon_index_entry& entry : std::span(slice.entries).first(slice.n)) {
    const auto m = delayed_record(reader, entry);
    retries += is_retry.emplace_back(m && is_waiting_retry(*m)) ? 1 : 0;
  }
  return true;
}

std::optional<std::int64_t> RetryCounter::count(Broker& broker,
                                                const DelayLevels& levels,
                                                const DelayOffsets& delivered) {
  const Log& log = broker.log();
  const std::uint64_t deadline_ns = broker.mono_ns() + kRetryCountNs;
  const std::scoped_lock lock(mutex_);
  if (const std::uint64_t now = log.state().tenure; std::exchange(tenure_, now) != now) {
    levels_.clear();  // the log may have been cut
  }
  if (!log.writable()) {
    return std::nullopt;
  }
  std::int64_t retries = 0;
  for (std::int32_t number = 1; number <= levels.max_level(); ++number) {
    const tenon_queue queue = find_delay_queue(log, number);
    const std::int64_t end = log.bounds(queue).max_offset;
    Level& level = levels_[number];
    level.begin_at(first_waiting(log, delivered, number));
    while (level.end() < end) {
      if (!level.read_more(log, queue) || (level.end() < end && broker.mono_ns() > deadline_ns)) {
        return std::nullopt;
      }
    }
    retries += level.retries;
  }
  return retries;
}

}  // namespace tenon::feature

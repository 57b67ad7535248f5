#include "admin/store_times.h"

#include "log/scoped_hold.h"
#include "requests/store_view.h"

#include <future>
#include <memory>
#include <mutex>
#include <set>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::size_t kColdTimesMax = 32;
constexpr std::size_t kColdTimesOfQueueMax = 4;

std::mutex cold_times_mutex;
std::multiset<std::pair<const Log*, tenon_queue>> cold_times;  ///< being read

bool is_cold_message(const Log& log, tenon_queue queue, std::int64_t offset) {
  host::ReadScope reads(host::ReadScope::Parks::kEverybody);
  std::uint32_t flags = 0;
  log.index_probe(queue, offset, record::QueueSlice::kMax, &flags);
  record::QueueSlice slice;
  if ((flags & TENON_COLD) != 0 || !record::read_entries(log, queue, offset, slice)) {
    return true;
  }
  const tenon_extent extent{slice.entries[0].phys, slice.entries[0].bytes, 0};
  tenon_view view{};
  ScopedHold hold;
  std::uint64_t next_file = 0;
  log.fetch_each(&extent, 1, TENON_FETCH_NO_FAULT, &view, &next_file, &hold.raw);
  return (view.flags & TENON_COLD) != 0;
}

std::int64_t first_time_from(const Log& log, tenon_queue queue, std::int64_t offset) {
  host::ReadScope reads(host::ReadScope::Parks::kEverybody);
  if (const std::int64_t ms = time_of(log, queue, offset); ms > 0 || reads.load != nullptr) {
    return ms;
  }
  record::QueueSlice slice;
  const bool gap = record::read_entries(log, queue, offset, slice) && slice.first > offset;
  return gap ? time_of(log, queue, slice.first) : 0;
}

}  // namespace

std::int64_t StoreTimes::from(tenon_queue queue, std::int64_t offset) {
  if (!is_cold_message(log, queue, offset)) {
    return first_time_from(log, queue, offset);
  }
  const auto result = std::make_shared<std::promise<std::int64_t>>();
  std::future<std::int64_t> ms = result->get_future();
  std::unique_lock lock(cold_times_mutex);
  if (cold_times.size() >= kColdTimesMax ||
      cold_times.count({&log, queue}) >= kColdTimesOfQueueMax) {
    return 0;
  }
  const auto at = cold_times.emplace(&log, queue);
  if (!workers.post(Workers::Lane::kLookup, [result, at, offset] {
        const std::int64_t found = first_time_from(*at->first, at->second, offset);
        const std::scoped_lock done(cold_times_mutex);
        cold_times.erase(at);
        result->set_value(found);
      })) {
    cold_times.erase(at);
    return 0;
  }
  lock.unlock();
  const auto since = std::chrono::steady_clock::now();
  const bool ready = ms.wait_for(patience) == std::future_status::ready;
  patience -= std::chrono::steady_clock::now() - since;
  return ready ? ms.get() : 0;
}

}  // namespace tenon::broker

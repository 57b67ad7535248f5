#include "pull/pull_engine.h"

#include "log/scoped_hold.h"
#include "pull/unwrap.h"

#include "tenon/base/endian.h"
#include "tenon/base/memory.h"
#include "tenon/proto/batch_reads.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace tenon::broker {
namespace {

/// Index entries looked at by one pull: max(16000, 20 * wanted) bytes of 20-byte units, and no more
/// than this however much a client wants.
constexpr std::int64_t kEntriesMin = 800;
constexpr std::int64_t kEntriesMax = 16'384;
/// Entries whose messages are read together to ask an expression filter.
constexpr std::size_t kDecideChunk = 64;
/// A filter's time is looked at after so many bytes of properties and bodies.
constexpr std::size_t kTimedBytes = std::size_t{16} << 10;
/// A worker's pull ends once its filter has taken so long. The next one goes on there.
constexpr std::chrono::milliseconds kFilterTimeMax{100};

/// Without a filter all entries match: those that are wanted, and the one that does not fit any more.
std::size_t entries_to_read(const PullRead& request) {
  const std::int64_t wanted = std::max(request.max_count, 1);
  const std::int64_t most = std::clamp(wanted, kEntriesMin, kEntriesMax);
  return static_cast<std::size_t>(request.filter == nullptr ? std::min(wanted + 1, most) : most);
}

PullStatus status_of(tenon_status code) noexcept {
  switch (static_cast<Errc>(code)) {
    case Errc::kNotFound:
      return PullStatus::kNoMatchedLogicQueue;
    case Errc::kEmpty:
      return PullStatus::kNoMessageInQueue;
    case Errc::kRangeLow:
      return PullStatus::kOffsetTooSmall;
    case Errc::kRangeEnd:
      return PullStatus::kOffsetOverflowOne;
    case Errc::kRangeHigh:
      return PullStatus::kOffsetOverflowBadly;
    default:
      return PullStatus::kOffsetFoundNull;
  }
}

bool is_range_code(tenon_status code) noexcept {
  return code >= static_cast<tenon_status>(Errc::kGap) &&
         code <= static_cast<tenon_status>(Errc::kNotFound);
}

/// A body that cannot be shown to the filter is delivered rather than skipped unseen.
bool wants_body(const Filter& filter,
                const proto::MessageView& message,
                tenon_bytes properties,
                proto::BatchReads& reads) {
  if (message.total_bytes == 0 || proto::inner_batch_count(message) > 0) {
    return true;
  }
  StoredBody body(message.body, message.sys_flag);
  const bool wanted = filter.match_body(properties, body);
  reads.charge(body.inflated_bytes());
  return wanted;
}

bool wants_whole_batches(const PullRead& request) noexcept {
  return request.whole_batches && request.filter == nullptr;
}

/// Whether the record cannot be read here, but has not expired.
bool is_withheld(const Log& log, const tenon_view& view) noexcept {
  return view.ptr == nullptr && ((view.flags & TENON_DAMAGED) != 0 || log.lacks_records());
}

bool is_inner_batch(const tenon_view& view) noexcept {
  return (load_be<std::int32_t>(view.ptr + proto::kRecordSysFlagAt) &
          proto::sys_flag::kInnerBatch) != 0;
}

}  // namespace

std::string_view to_string(PullStatus status) noexcept {
  switch (status) {
    case PullStatus::kFound:
      return "FOUND";
    case PullStatus::kNoMatchedMessage:
      return "NO_MATCHED_MESSAGE";
    case PullStatus::kMessageWasRemoving:
      return "MESSAGE_WAS_REMOVING";
    case PullStatus::kOffsetFoundNull:
      return "OFFSET_FOUND_NULL";
    case PullStatus::kOffsetOverflowBadly:
      return "OFFSET_OVERFLOW_BADLY";
    case PullStatus::kOffsetOverflowOne:
      return "OFFSET_OVERFLOW_ONE";
    case PullStatus::kOffsetTooSmall:
      return "OFFSET_TOO_SMALL";
    case PullStatus::kNoMatchedLogicQueue:
      return "NO_MATCHED_LOGIC_QUEUE";
    case PullStatus::kNoMessageInQueue:
      return "NO_MESSAGE_IN_QUEUE";
  }
  return "";
}

void PullResult::release() noexcept {
  release_hold(hold);
}

/// Scratch of one read; the arrays keep their memory from call to call.
struct PullEngine::Scan {
  struct Asked {
    std::size_t entry = 0;
    std::size_t view = 0;
  };
  /// Those that the filter has judged, by their stored size.
  struct Bodies {
    std::size_t bytes = 0;
    std::int64_t wanted = 0;
    std::size_t wanted_bytes = 0;

    void add(std::size_t size, bool is_wanted) {
      bytes += size;
      wanted += is_wanted ? 1 : 0;
      wanted_bytes += is_wanted ? size : 0;
    }
  };
  Bodies bodies{};
  std::vector<tenon_index_entry> entries{};
  std::vector<std::int64_t> places{};  ///< offsets of the entries
  std::vector<std::uint8_t> verdicts{};
  std::vector<tenon_extent> extents{};
  std::vector<std::int64_t> offsets{};  ///< of the extents, in the queue
  std::vector<std::int64_t> further{};  ///< offsets of more messages that are wanted from them
  std::vector<tenon_extent> asked{};
  std::vector<tenon_view> views{};
  std::vector<Asked> asked_at{};
  std::array<proto::MessageView, kDecideChunk> shown{};  ///< total_bytes is 0 if it was not decoded
  std::array<tenon_bytes, kDecideChunk> properties{};
  std::array<std::string, kDecideChunk> texts{};  ///< the properties of messages of inner batches
  proto::BatchReads* batches = nullptr;           ///< has what their bodies may point into
  std::optional<FilterTimer> timer{};  ///< from the first message that the filter is asked about
  std::size_t untimed_bytes = 0;
  std::size_t bytes_max = 0;
  std::size_t looks = 0;  ///< that are left; see KnownTags
  std::size_t n = 0;
  std::size_t looked_at = 0;  ///< entries consumed
  std::int64_t next = 0;      ///< the offset behind the record of the last entry
  std::size_t messages = 0;   ///< in `extents`
  std::size_t bytes = 0;
  std::uint64_t end = 0;        ///< of the log
  std::uint64_t last_phys = 0;  ///< of the last entry looked at, the one that did not fit included
  bool full = false;
  bool cold = false;  ///< the first entry, or a message that the filter needs, is not in memory

  /// Ends the scan before entry `i` if the budget does not cover its record. The next pull begins there.
  bool ends_before(std::size_t i, const proto::MessageView& record, const PullRead& request) {
    if (i == 0 || batches->affords(record, inflating_budget(request))) {
      return false;
    }
    n = i;
    cold = !request.may_block;
    return true;
  }

  /// Ends the scan before entry `i` if the filter has had its time. A thread that must not block gives
  /// a costly filter none, and hands the pull to a worker.
  bool is_out_of_time(std::size_t i, const PullRead& request) {
    bool over = false;
    if (!timer) {
      timer.emplace(*request.filter);
    } else if (untimed_bytes >= kTimedBytes) {
      untimed_bytes = 0;
      over = timer->spent() > kFilterTimeMax;
    }
    cold = cold || (!request.may_block && request.filter->is_costly());
    n = over ? i : n;
    return over || cold;
  }

  /// Asks about the properties of asked_at from `first` on, as far as may go untimed.
  /// @return the first that is left
  std::size_t judge_properties(const Filter& filter,
                               std::size_t first,
                               std::uint8_t* verdicts_out) {
    std::size_t last = first;
    for (; last < asked_at.size() && untimed_bytes < kTimedBytes; ++last) {
      untimed_bytes += properties[last].len;
    }
    filter.match_properties(&properties[first], last - first, &verdicts_out[first]);
    return last;
  }

  /// Ends the scan before entry `i` if the bodies so far fill the response, or have been enough work.
  bool has_judged_enough(std::size_t i, const PullRead& request, const BrokerConfig& config) {
    const std::int64_t count_max =
        std::min<std::int64_t>(request.max_count, config.pull_count_memory);
    const bool enough = bodies.bytes >= kPullInflatedBytes ||
                        (bodies.wanted > 0 && (bodies.wanted >= count_max ||
                                               bodies.wanted_bytes >= config.pull_bytes_memory));
    n = enough ? i : n;
    return enough;
  }

  /// Whether an entry is a further one of an inner batch, which has one for each of its messages.
  bool repeats(std::size_t i) const noexcept {
    return i > 0 && i < n && entries[i].phys == entries[i - 1].phys;
  }
};

PullEngine::PullEngine(const BrokerConfig& config, const Log& log)
    : config_(config),
      log_(log),
      memory_bytes_((config.memory_bytes != 0 ? config.memory_bytes : usable_memory()) / 100 *
                    config.memory_ratio_pct) {}

bool PullEngine::is_index_cold(const PullRead& request, std::size_t entries) const {
  std::uint32_t flags = 0;
  return request.queue != 0 &&
         log_.index_probe(request.queue, request.offset, entries, &flags) >= 0 &&
         (flags & TENON_COLD) != 0;
}

/// Reads on behind gaps, as a compacted queue has them. @return the status, if there is no entry
tenon_status PullEngine::read_index(PullRead request,
                                    Scan& scan,
                                    std::int64_t end,
                                    tenon_hold& hold) const {
  const std::size_t cap = entries_to_read(request);
  std::optional<host::ReadScope> further;  // nothing is worth a load once there are entries
  tenon_status code = TENON_GAP;
  do {
    if (!request.may_block && is_index_cold(request, cap - scan.n)) {
      scan.cold = scan.n == 0;
      break;
    }
    const bool behind_gap = code == TENON_GAP;
    std::size_t got = 0;
    std::int64_t next = request.offset;
    code = log_.index_read(request.queue,
                           request.offset,
                           &scan.entries[scan.n],
                           behind_gap ? cap - scan.n : 1,
                           &got,
                           &next,
                           &hold);
    if (code == TENON_GAP && next > request.offset) {
      request.offset = scan.next = next;
    } else if (code >= 0 && got > 0 && behind_gap) {
      for (std::size_t i = 0; i < got; ++i) {
        scan.places[scan.n++] = request.offset++;
      }
      scan.next = next;
      further.emplace(host::ReadScope::Parks::kEverybody);
    } else {
      break;
    }
  } while (scan.n < cap && request.offset < end && hold.release == nullptr);
  return code;
}

void PullEngine::read(const PullRead& request, PullResult& out) const {
  std::optional<host::ReadScope> hurried;
  if (!request.may_block) {
    hurried.emplace(host::ReadScope::Parks::kEverybody);
  }
  request.stop_at != nullptr ? read_until_stop(request, out) : read_once(request, out);
  if (hurried && hurried->load != nullptr) {
    out.need_worker = true;
  } else if (out.failed && host::ReadScope::current() != nullptr) {
    out.reason = host::ReadScope::current()->failure;
  } else if (out.status == PullStatus::kOffsetTooSmall && log_.lacks_records() &&
             !log_.is_replica()) {  // a replica sends the consumer to its master
    out.failed = true;
    out.next_offset = request.offset;
    out.reason =
        "this master lacks older messages that another member of its broker group may have; they "
        "come when that member leads";
  }
}

void PullEngine::read_until_stop(PullRead request, PullResult& out) const {
  PullRead probe = request;
  probe.filter = request.stop_at;
  probe.max_count = 1;
  PullResult stop;
  read_once(probe, stop);
  if (stop.failed || stop.need_worker) {
    out.failed = stop.failed;
    out.damaged = stop.damaged;
    out.need_worker = stop.need_worker;
    return;
  }
  const bool stops = stop.status == PullStatus::kFound;
  request.end = std::max(request.offset, stop.next_offset - (stops ? 1 : 0));
  read_once(request, out);
  out.waits = stops && request.end == request.offset;
}

void PullEngine::read_once(const PullRead& request, PullResult& out) const {
  const tenon_queue_bounds bounds = log_.bounds(request.queue);
  out.min_offset = bounds.min_offset;
  out.max_offset = bounds.max_offset;

  thread_local Scan scan_memory;
  Scan& scan = scan_memory;
  const std::size_t cap = entries_to_read(request);
  if (scan.entries.size() < cap) {
    scan.entries.resize(cap);
    scan.places.resize(cap);
    scan.verdicts.resize(cap);
  }
  ScopedHold index_hold;
  scan.next = request.offset;
  scan.n = 0;
  scan.cold = false;
  const tenon_status code = request.queue == 0
                                ? tenon_status{TENON_NOT_FOUND}
                                : read_index(request, scan, out.max_offset, index_hold.raw);
  if (scan.cold) {
    out.need_worker = true;
    return;
  }
  if (scan.n > 0 && scan.places[scan.n - 1] >= request.end) {
    const auto places = std::span(scan.places).first(scan.n);
    scan.n =
        static_cast<std::size_t>(std::ranges::lower_bound(places, request.end) - places.begin());
    if (scan.n == 0) {
      out.status = PullStatus::kOffsetFoundNull;
      out.next_offset = request.end;
      return;
    }
  }
  if (scan.n > 0) {
    proto::BatchReads batches;
    scan.batches = &batches;
    scan.timer.reset();
    scan.untimed_bytes = 0;
    this->scan(request, scan, out);
    if (scan.timer && request.may_block) {
      scan.timer->spent();  // so a filter can stop being costly
    }
    scan.batches = nullptr;
    batches.continue_at(out.need_worker ? request.offset : out.next_offset);
    return;
  }
  if (code < 0 && !is_range_code(code)) {
    out.failed = true;
    return;
  }
  out.status = code >= 0 ? PullStatus::kOffsetOverflowOne : status_of(code);
  switch (out.status) {
    case PullStatus::kNoMatchedLogicQueue:
    case PullStatus::kNoMessageInQueue:
      out.next_offset = 0;
      break;
    case PullStatus::kOffsetTooSmall:
      out.next_offset = out.min_offset;
      break;
    case PullStatus::kOffsetOverflowBadly:
      out.next_offset = out.max_offset;
      break;
    case PullStatus::kOffsetFoundNull:
      out.next_offset = std::max(scan.next, request.offset);
      break;
    default:
      out.next_offset = request.offset;
      break;
  }
}

void PullEngine::scan(const PullRead& request, Scan& scan, PullResult& out) const {
  scan.extents.clear();
  scan.offsets.clear();
  scan.further.clear();
  scan.looked_at = 0;
  scan.messages = 0;
  scan.bytes = 0;
  scan.bodies = {};
  scan.full = false;
  scan.end = log_.log_bounds().end;
  scan.last_phys = scan.entries[0].phys;
  std::optional<Judgement> judgement;
  if (request.filter != nullptr) {
    judgement.emplace();
    scan.looks = known_tags_.looks();
    request.filter->match_index(scan.entries.data(), scan.n, scan.verdicts.data());
    for (std::size_t i = 0; i < scan.n; ++i) {
      if ((scan.entries[i].flags & TENON_INNER) != 0) {
        scan.verdicts[i] = Filter::kUndecided;
      }
    }
  } else {
    std::fill_n(scan.verdicts.begin(), scan.n, std::uint8_t{Filter::kYes});
  }

  for (std::size_t begin = 0; begin < scan.n && !scan.full; begin += kDecideChunk) {
    const std::size_t end = std::min(begin + kDecideChunk, scan.n);
    if (request.filter != nullptr && !decide(request, scan, begin, end)) {
      out.need_worker = scan.cold;
      out.failed = !scan.cold;
      return;
    }
    for (std::size_t i = begin; i < std::min(end, scan.n) && take(request, scan, i); ++i) {
      ++scan.looked_at;
    }
  }
  out.next_offset =
      scan.looked_at < scan.n ? scan.places[scan.looked_at] : scan.places[scan.n - 1] + 1;
  if (scan.looked_at == scan.n && wants_whole_batches(request)) {
    out.next_offset = std::max(out.next_offset, scan.next);
  }
  out.max_offset = std::max(out.max_offset, out.next_offset);
  out.suggest_slave = scan.end > scan.last_phys && scan.end - scan.last_phys > memory_bytes_;
  if (scan.extents.empty()) {
    out.status = PullStatus::kNoMatchedMessage;
    return;
  }
  fetch(request, scan, out);
}

/// Asks the filter about messages it could not judge by the index. False: they are cold or unreadable.
bool PullEngine::decide(const PullRead& request,
                        Scan& scan,
                        std::size_t begin,
                        std::size_t end) const {
  scan.asked.clear();
  scan.asked_at.clear();
  for (std::size_t i = begin; i < end; ++i) {
    const bool doubted = scan.verdicts[i] == Filter::kNo &&
                         !known_tags_.has(scan.entries[i].tags_code) && scan.looks > 0;
    if (doubted || scan.verdicts[i] == Filter::kUndecided) {
      scan.looks -= doubted ? 1 : 0;
      if (scan.asked.empty() || scan.asked.back().phys != scan.entries[i].phys) {
        scan.asked.push_back({scan.entries[i].phys, scan.entries[i].bytes, 0});
      }
      scan.asked_at.push_back({i, scan.asked.size() - 1});
    }
  }
  if (scan.asked.empty()) {
    return true;
  }
  scan.views.assign(scan.asked.size(), tenon_view{});
  ScopedHold hold;
  std::uint64_t next_file = 0;
  const tenon_status code =
      log_.fetch_each(scan.asked.data(),
                      scan.asked.size(),
                      request.may_block ? 0u : std::uint32_t{TENON_FETCH_NO_FAULT},
                      scan.views.data(),
                      &next_file,
                      &hold.raw);
  const auto is_cold_view = [](const tenon_view& view) { return (view.flags & TENON_COLD) != 0; };
  scan.cold = !request.may_block && std::ranges::any_of(scan.views, is_cold_view);
  if (scan.cold || code < 0) {
    return false;
  }
  show(request, scan);
  const std::size_t n = scan.asked_at.size();
  std::array<std::uint8_t, kDecideChunk> verdicts{};
  for (std::size_t k = 0, judged = 0; k < n; ++k) {
    if ((k == judged || verdicts[k] == Filter::kUndecided) &&
        scan.is_out_of_time(scan.asked_at[k].entry, request)) {
      break;
    }
    if (k == judged) {
      judged = scan.judge_properties(*request.filter, k, verdicts.data());
    }
    const tenon_view& view = scan.views[scan.asked_at[k].view];
    std::uint8_t& verdict = scan.verdicts[scan.asked_at[k].entry];
    // Trap: what cannot be read is not skipped as unwanted: the pull fails when it fetches it.
    const bool unread = is_withheld(log_, view);
    if (!unread && verdicts[k] == Filter::kUndecided) {
      if (!request.may_block) {
        scan.cold = true;
        return false;
      }
      if (scan.has_judged_enough(scan.asked_at[k].entry, request, config_) ||
          scan.ends_before(scan.asked_at[k].entry, scan.shown[k], request)) {
        break;
      }
      const bool wanted =
          view.ptr != nullptr &&
          wants_body(*request.filter, scan.shown[k], scan.properties[k], *scan.batches);
      scan.bodies.add(scan.shown[k].body.size(), wanted);
      scan.untimed_bytes += scan.shown[k].body.size();
      verdicts[k] = wanted ? Filter::kYes : Filter::kNo;
    }
    verdict = unread || verdicts[k] == Filter::kYes ? Filter::kYes : Filter::kNo;
  }
  return !scan.cold;
}

/// Reports a wrong code as damage, but not a delivery time, an extension's address, or one within a batch.
bool PullEngine::confirms_tag(const tenon_index_entry& entry,
                              const proto::MessageView& message) const {
  const std::int64_t code = proto::tags_code_of(message.properties);
  known_tags_.add(code);
  if (code != entry.tags_code && message.topic != proto::kScheduleTopic &&
      std::cmp_equal(message.phys_offset, entry.phys) && entry.tags_code >= INT32_MIN) {
    log_.report_wrong_entry({entry.phys, entry.bytes, 0});
  }
  return code == entry.tags_code;
}

/// Decodes the messages that the filter is asked about, and judges by their own tags those whose entries
/// may not have them. Leaves the undecided ones in asked_at.
void PullEngine::show(const PullRead& request, Scan& scan) const {
  proto::BatchReads& batch = *scan.batches;
  bool is_batch = false;
  proto::MessageView record;
  std::size_t decoded = SIZE_MAX;
  std::size_t k = 0;
  for (const auto [i, view] : scan.asked_at) {
    if (std::exchange(decoded, view) != view) {
      const tenon_view& bytes = scan.views[view];
      if (bytes.ptr == nullptr ||
          proto::decode_message(std::as_bytes(std::span(bytes.ptr, bytes.len)), record)
              .has_error()) {
        record = {};
      }
      is_batch = (record.sys_flag & proto::sys_flag::kInnerBatch) != 0 && request.queue_id >= 0;
      if (is_batch && scan.ends_before(i, record, request)) {
        break;
      }
      batch.open(record);
    }
    proto::MessageView& message = scan.shown[k] = record;
    if (is_batch && batch.seek(scan.places[i])) {
      message = batch.message();
      scan.texts[k].clear();
      batch.append_properties(scan.texts[k]);
      message.properties = scan.texts[k];
    }
    scan.properties[k] = record::bytes_of(message.properties);
    tenon_index_entry& entry = scan.entries[i];
    const bool is_inner = (entry.flags & TENON_INNER) != 0;
    const bool doubted = scan.verdicts[i] == Filter::kNo;
    if (record.total_bytes != 0 && (is_inner || (doubted && !confirms_tag(entry, message)))) {
      entry.tags_code = proto::tags_code_of(message.properties);
      request.filter->match_index(&entry, 1, &scan.verdicts[i]);
    }
    // Trap: a filter that judges by the index alone may have nothing to say about properties.
    if ((is_inner || doubted) && record.total_bytes == 0) {
      scan.verdicts[i] = Filter::kYes;  // the fetch fails, or finds it gone
    } else if (scan.verdicts[i] == Filter::kUndecided) {
      scan.asked_at[k++] = {i, view};
    }
  }
  scan.asked_at.resize(k);
}

/// False if the batch is full: the entry is not consumed. The first record always fits.
bool PullEngine::take(const PullRead& request, Scan& scan, std::size_t i) const {
  const tenon_index_entry& entry = scan.entries[i];
  const bool whole = wants_whole_batches(request);
  if (whole && scan.repeats(i)) {
    return true;
  }
  scan.last_phys = entry.phys;
  std::size_t messages = 1;
  while (whole && scan.repeats(i + messages)) {
    ++messages;
  }
  const bool cold = scan.end > entry.phys && scan.end - entry.phys > memory_bytes_;
  const std::size_t count_max = cold ? config_.pull_count_disk : config_.pull_count_memory;
  scan.bytes_max = cold ? config_.pull_bytes_disk : config_.pull_bytes_memory;
  if (request.max_bytes > 0) {
    scan.bytes_max = std::min(scan.bytes_max, static_cast<std::size_t>(request.max_bytes));
  }
  const bool is_taken = !scan.extents.empty() && scan.extents.back().phys == entry.phys;
  const std::size_t count = scan.messages;
  if (count > 0 &&
      (static_cast<std::int64_t>(count + messages) > request.max_count || count >= count_max ||
       (!is_taken && scan.bytes + entry.bytes > scan.bytes_max))) {
    scan.full = true;
    return false;
  }
  if (scan.verdicts[i] != Filter::kYes) {
    return true;
  }
  const std::int64_t offset = scan.places[i];
  scan.messages += messages;
  if (is_taken) {
    scan.further.push_back(offset);
  } else {
    scan.extents.push_back({entry.phys, entry.bytes, 0});
    scan.offsets.push_back(offset);
    scan.bytes += entry.bytes;
  }
  return true;
}

/// Trap: a damaged queue entry may lead to another sound record of the same length.
bool PullEngine::is_damaged(const tenon_view& view,
                            std::int64_t offset,
                            std::int32_t queue_id) const {
  if (view.ptr == nullptr || queue_id < 0) {
    return is_withheld(log_, view);
  }
  const auto first = load_be<std::int64_t>(view.ptr + proto::kRecordQueueOffsetAt);
  if (load_be<std::int32_t>(view.ptr + proto::kRecordQueueIdAt) == queue_id &&
      (first == offset || (is_inner_batch(view) && has_offset(view, offset)))) [[likely]] {
    return false;
  }
  log_.report_wrong_entry({view.phys, view.len, 0});
  return true;
}

void PullEngine::fetch(const PullRead& request, Scan& scan, PullResult& out) const {
  out.views.assign(scan.extents.size(), tenon_view{});
  std::uint64_t next_file = 0;
  const tenon_status code =
      log_.fetch_each(scan.extents.data(),
                      scan.extents.size(),
                      request.may_block ? 0u : std::uint32_t{TENON_FETCH_NO_FAULT},
                      out.views.data(),
                      &next_file,
                      &out.hold);
  if (code < 0) {
    out.failed = true;
    return;
  }
  std::size_t kept = 0;
  bool has_batches = false;
  for (std::size_t i = 0; i < out.views.size(); ++i) {
    const tenon_view& view = out.views[i];
    if (!request.may_block && (view.flags & TENON_COLD) != 0) {
      out.release();
      out.need_worker = true;
      return;
    }
    if (is_damaged(view, scan.offsets[i], request.queue_id)) [[unlikely]] {
      // What comes before it is delivered; the pull that begins with it fails.
      out.next_offset = scan.offsets[i];
      out.failed = out.damaged = scan.offsets[i] == request.offset;
      break;
    }
    if (view.ptr == nullptr) {
      continue;
    }
    has_batches = has_batches || is_inner_batch(view);
    out.bytes += view.len;
    scan.offsets[kept] = scan.offsets[i];
    out.views[kept++] = view;
  }
  out.views.resize(kept);
  out.count = static_cast<std::uint32_t>(kept);
  if (has_batches && request.queue_id >= 0) {
    if (wants_whole_batches(request)) {
      count_whole_batches(out);
    } else if (!unwrap_batches({std::span(scan.offsets).first(kept),
                                scan.further,
                                scan.bytes_max,
                                inflating_budget(request)},
                               *scan.batches,
                               out) &&
               !request.may_block) {
      out.need_worker = true;
      return out.release();
    }
  }
  out.status = kept > 0 ? PullStatus::kFound : PullStatus::kMessageWasRemoving;
}

}  // namespace tenon::broker

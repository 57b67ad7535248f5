// Searches by time and by key.
#include "base/read_ahead.h"
#include "store.h"

#include "tenon/store/time_search.h"

#include <algorithm>
#include <utility>

namespace tenon::store_file {
namespace {

/// Where the file of an entry ends, and where the search of 4.9.8 begins: that one looks into one
/// file only. It takes the first whose modification time is not below ms; we take the time of its
/// last entry, which differs only when a copied or reopened store has lost those times.
template <class TimeAt>
std::pair<std::int64_t, std::int64_t> file_of_time(ConsumeQueue& queue,
                                                   std::int64_t ms,
                                                   TimeAt&& time_at) {
  const std::int64_t max = queue.end_unit();
  const std::int64_t per_file = queue.units_per_file();
  std::int64_t begin = queue.first_unit();
  while (begin / per_file < (max - 1) / per_file) {
    const std::int64_t last = begin / per_file * per_file + per_file - 1;
    const std::optional<std::int64_t> time = time_at(last);
    if (time && *time >= ms) {
      break;
    }
    begin = last + 1;
  }
  return {begin, std::min(max, begin / per_file * per_file + per_file)};
}

}  // namespace

Result<std::int64_t> Store::store_time_of(const Unit& unit) {
  const std::uint8_t* at = nullptr;
  TENON_TRY(const FilePin pin, log_.pin_range(unit.phys, unit.bytes, at));
  if (!pin || unit.is_filler()) {
    return Error{Errc::kNotFound, "the message is not in the log any more"};
  }
  if (!integrity_.is_fresh(unit.phys)) {
    announce_record_ends(*pin.get(), unit.phys, unit.bytes);
  }
  TENON_TRY(const auto m, store::parse_record({at, unit.bytes}, false));
  return m.store_ms;
}

tenon_status Store::time_of(tenon_queue q,
                            std::int64_t offset,
                            std::int64_t* ms,
                            tenon_error* err) {
  tenon_status status = TENON_OK;
  const QueueTable::Visit visit(queues_);
  ConsumeQueue* queue = queues_.at(q, status);
  if (queue == nullptr) {
    return status;
  }
  if (offset < queue->min_offset()) {
    return plugin::fail(err, TENON_NOT_FOUND, "no such offset");
  }
  const auto number = queue->number_of(offset);
  const auto time = number ? time_at(*queue, number.value()) : number;
  if (!time) {
    const bool unreadable = time.error().code == Errc::kIo;
    return plugin::fail(err, unreadable ? TENON_IO : TENON_NOT_FOUND, time.error().detail);
  }
  *ms = time.value();
  return TENON_OK;
}

/// Of the unit with that number. kIo if the queue cannot be read now.
Result<std::int64_t> Store::time_at(ConsumeQueue& queue, std::int64_t number) {
  TENON_TRY(const auto placed, queue.unit_at(number));
  if (!placed) {
    return Error{Errc::kNotFound, "no such offset"};
  }
  return store_time_of(placed->unit);
}

tenon_status Store::offset_by_time(
    tenon_queue q, std::int64_t ms, std::uint32_t boundary, std::int64_t* out, tenon_error* err) {
  tenon_status status = TENON_OK;
  const QueueTable::Visit visit(queues_);
  ConsumeQueue* queue = queues_.at(q, status);
  *out = 0;
  if (queue == nullptr) {
    return status;
  }
  if (boundary > TENON_BOUNDARY_UPPER) {
    return plugin::fail(err, TENON_INVALID, "unknown boundary");
  }
  if (queue->min_offset() >= queue->max_offset()) {
    *out = queue->max_offset();
    return TENON_OK;
  }
  Result<> readable = ok();
  const auto time = [&](std::int64_t number) -> std::optional<std::int64_t> {
    // Filler in a gap counts as what follows it: as old, it would hide the messages before it.
    for (;; ++number) {
      const auto placed = queue->unit_at(number);
      if (!placed || !placed.value().value_or(PlacedUnit{}).unit.is_filler()) {
        break;
      }
      if (number + 1 == queue->end_unit()) {
        return queue->last_store_ms();
      }
    }
    const auto at = time_at(*queue, number);
    if (at) {
      return at.value();
    }
    if (at.error().code == Errc::kIo) {
      readable = at.error();
    }
    return std::nullopt;
  };
  std::int64_t found = 0;
  if (boundary == TENON_BOUNDARY_NEAREST) {
    const auto [low, high] = file_of_time(*queue, ms, time);
    found = store::nearest_offset(low, high, ms, time);
  } else {
    found = store::bound_offset(
        queue->first_unit(), queue->end_unit(), ms, boundary == TENON_BOUNDARY_UPPER, time);
  }
  const auto offset = readable ? queue->offset_of(found) : readable.error();
  if (!offset) {
    return store::report(err, offset.error());
  }
  *out = offset.value();
  return TENON_OK;
}

/// The record there, if it is one that the query asks for.
Result<std::optional<tenon_extent>> Store::match_at(std::uint64_t phys, const tenon_key_query& q) {
  using Match = std::optional<tenon_extent>;
  const std::uint8_t* at = nullptr;
  TENON_TRY(const FilePin pin, log_.pin_range(phys, store::kBlankBytes, at));
  if (!pin) {
    return Match();
  }
  announce_record(*pin.get(), phys);
  const std::span<const std::uint8_t> rest{at, static_cast<std::size_t>(pin->end() - phys)};
  const auto m = store::parse_record(rest, false);
  // The damage may be in its key. Whoever fetches it learns that the result is incomplete.
  const std::uint32_t bytes = std::max(store::peek_frame(rest).bytes, 1u);
  if (!integrity_.is_fresh(phys) &&
      Verifier(integrity_, true).sound_until(at, phys, phys + bytes) != phys + bytes) {
    return Match({phys, bytes, 0});
  }
  if (!m || !store::matches(m.value(), q) ||
      origins_.hides(m.value().topic, static_cast<std::uint32_t>(m.value().queue_id), phys)) {
    return Match();
  }
  return Match({phys, static_cast<std::uint32_t>(m.value().total_bytes), 0});
}

tenon_status Store::query_keys(const tenon_key_query* q,
                               tenon_extent* out,
                               std::size_t stride,
                               tenon_key_result* r,
                               tenon_error* err) {
  r->count = 0;
  if (!options_.key_index) {
    return plugin::fail(
        err, TENON_UNSUPPORTED, "the key index is switched off (option key_index of the storage)");
  }
  // The index follows the log at its own pace: what was dispatched before the question counts.
  const std::uint64_t target = dispatcher_.dispatched();
  if (indexer_.indexed() < target && is_active()) {
    dispatcher_.wake();
    indexer_.wait_for(target);
  }
  const bool rebuilding = indexer_.is_rebuilding(target);
  // The index knows hashes and whole seconds: ask it for more until enough records match.
  const std::string_view topic = plugin::text(q->topic);
  const std::uint64_t oldest =
      std::max(log_.min(), origins_.find(topic, kWholeTopic).value_or(QueueOrigin{}).phys);
  const std::int64_t begin_ms = std::max<std::int64_t>(q->begin_ms, 0) - 999;
  std::uint32_t count = 0;
  std::uint64_t below = TENON_NO_LIMIT;  // what was looked at; a record may have a key twice
  for (std::size_t ask = q->max; count < q->max; ask *= 4) {
    const std::string_view key = plugin::text(q->key);
    auto hits = index_.query(topic, key, begin_ms, q->end_ms, ask);
    if (const std::string_view stem = store::id_stem(key); stem.size() != key.size()) {
      const auto batches = index_.query(topic, stem, begin_ms, q->end_ms, ask);
      hits.insert(hits.end(), batches.begin(), batches.end());
      std::ranges::sort(hits, std::greater());
      hits.resize(std::min(hits.size(), ask));
    }
    for (auto hit = hits.begin(); hit != hits.end() && count < q->max; ++hit) {
      const auto match =
          *hit < below && *hit >= oldest ? match_at(*hit, *q) : std::optional<tenon_extent>();
      if (!match) {
        return store::report(err, match.error());
      }
      below = std::min(below, *hit);
      if (const auto& extent = match.value()) {
        *TENON_AT_MUT(tenon_extent, out, stride, count++) = *extent;
      }
    }
    if (hits.size() < ask || below < oldest) {
      break;
    }
  }
  if (rebuilding && count == 0) {
    return plugin::fail(err, TENON_NOT_READY, "the key index is being rebuilt");
  }
  const KeyIndex::LastUpdate last = index_.last_update();
  r->count = count;
  r->last_update_ms = last.ms;
  r->last_update_phys = last.phys;
  return TENON_OK;
}

}  // namespace tenon::store_file

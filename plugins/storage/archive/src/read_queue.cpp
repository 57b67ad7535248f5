#include "reader.h"

#include <algorithm>
#include <numeric>

namespace tenon::archive {
namespace {

constexpr int kBlocksAhead = 2;

/// The blocks of a queue that end above an offset.
std::span<const BlockPlace> blocks_from(const ObjectIndex& index,
                                        std::uint32_t id,
                                        std::int64_t from) {
  const std::span<const BlockPlace> blocks(
      std::ranges::lower_bound(index.blocks, id, {}, &Span::queue_id),
      std::ranges::upper_bound(index.blocks, id, {}, &Span::queue_id));
  return {std::ranges::upper_bound(blocks, from, {}, &Span::end), blocks.end()};
}

tenon_status gap_until(const IndexRead& read, std::int64_t next) {
  *read.next = next;
  return TENON_GAP;
}

/// @param block  ends above read.from
tenon_status list_entries(const Block& block, const IndexRead& read) {
  auto record = std::ranges::upper_bound(block.records, read.from, {}, &Span::end);
  if (record->first > read.from) {
    return gap_until(read, record->first);
  }
  std::int64_t offset = read.from;
  while (*read.n < read.out.size && record != block.records.end() && record->first <= offset) {
    tenon_index_entry& entry = read.out[(*read.n)++];
    entry = {};
    entry.phys = record->phys;
    entry.bytes = record->bytes;
    entry.tags_code = record->tags_code;
    *read.next = record->end;
    entry.flags = record->inner_batch ? std::uint32_t{TENON_INNER} : 0;
    record += ++offset == record->end ? 1 : 0;
  }
  return TENON_OK;
}

/// Trap: a queue lists the messages of a deleted segment until the round of retention is over.
tenon_queue_bounds bounds_in_log(const LocalLog& local, tenon_queue handle, const Queue& queue) {
  tenon_queue_bounds bounds = local.bounds(handle);
  const std::uint64_t log_min = local.log_bounds().min_phys;
  std::int64_t end = queue.topic ? std::min(queue.archived().next, bounds.max_offset) : 0;
  for (std::int64_t at = bounds.min_offset; at < end; at = std::midpoint(bounds.min_offset, end)) {
    if (position_from(local, handle, at) < log_min) {
      bounds.min_offset = at + 1;
    } else {
      end = at;
    }
  }
  return bounds;
}

}  // namespace

/// The last message before a time, and the first at or after it.
struct Reader::Neighbours {
  struct Message {
    std::int64_t offset = 0;
    std::int64_t ms = 0;
  };
  std::optional<Message> before{};
  std::optional<Message> after{};

  /// @return the span within which the search goes on; null if it is over
  template <class S>
  const S* narrow(std::span<const S> spans, std::int64_t ms) {
    const auto found = std::ranges::find_if(spans, [&](const Span& s) { return s.last_ms >= ms; });
    if (found != spans.begin()) {
      before = {found[-1].end - 1, found[-1].last_ms};
    }
    if (found == spans.end()) {
      return nullptr;
    }
    after = {found->first, found->first_ms};
    return found->first_ms < ms ? &*found : nullptr;
  }
};

std::string Reader::key_of(const Object& object, const BlockPlace& place) {
  return object.name + " " + std::to_string(place.part.at);
}

Cache::Load Reader::index_load(const ObjectPtr& object) {
  return [this, object] {
    return losses_.load(*object, object->index, object->messages, [&]() -> Result<Loaded> {
      TENON_TRY(ObjectIndex index, read_index(context_.bucket, *object));
      return Loaded{.index = std::move(index)};
    });
  };
}

Cache::Load Reader::block_load(const ObjectPtr& object, const BlockPlace& place) {
  return [this, object, place] {
    const auto offsets = static_cast<std::uint64_t>(place.end - place.first);
    return losses_.load(
        *object, place.part, std::min(offsets, object->messages), [&]() -> Result<Loaded> {
          TENON_TRY(Block block, read_block(context_.bucket, *object, place));
          return Loaded{.block = std::move(block)};
        });
  };
}

tenon_status Reader::index_read(tenon_queue handle, const IndexRead& read) {
  const LocalLog& local = context_.local;
  // The bounds first: a segment goes only after the topic has the catalog that allows it.
  const tenon_queue_bounds bounds = local.bounds(handle);
  const Queue queue = topics_.find(handle);
  if (const std::int64_t min = queue.topic ? queue.min_offset(bounds) : 0;
      min > 0 && read.from < min) {
    *read.n = 0;
    *read.next = min;
    if (read.hold != nullptr) {
      *read.hold = {};
    }
    return TENON_RANGE_LOW;
  }
  const auto [out, stride, cap] = read.out;
  const tenon_status status = local.call(
      local.api.index_read, handle, read.from, out, stride, cap, read.n, read.next, read.hold);
  if (!queue.topic || read.from < 0 || (status != TENON_RANGE_LOW && status != TENON_GAP)) {
    return status;
  }
  // The segment may have gone just now, by a catalog that is newer than `queue`.
  const Queue now = topics_.find(handle);
  if (!now.topic) {
    return status;
  }
  const std::int64_t local_next = std::exchange(*read.next, read.from);
  if (read.from < now.archived().next) {
    const tenon_status archived = read_archived(handle, now, read);
    return archived == TENON_GAP ? gap_until(read, std::min(*read.next, local_next)) : archived;
  }
  return status == TENON_RANGE_LOW && now.topic->may_have_more() ? cache_.lack_catalog()
                                                                 : gap_until(read, local_next);
}

tenon_status Reader::read_archived(tenon_queue handle, const Queue& queue, const IndexRead& read) {
  const std::span<const Piece> pieces = queue.pieces(read.from);
  if (pieces.empty() || pieces.front().first > read.from) {
    return gap_until(read, pieces.empty() ? queue.archived().next : pieces.front().first);
  }
  const ObjectPtr& object = queue.topic->archived->objects[pieces.front().object];
  const LoadedPtr index = cache_.get_or_park(object->name, Cache::Lane::kRead, index_load(object));
  if (!index) {
    return TENON_NOT_READY;
  }
  if (index->lost) {
    return gap_until(read, pieces.front().end);
  }
  const auto blocks = blocks_from(index->index, queue.id, read.from);
  if (blocks.empty()) {
    return cache_.fail(object->name + " has other offsets than the catalog says");
  }
  const BlockPlace& place = blocks.front();
  const std::string key = key_of(*object, place);
  const bool consumes = read.out.size > 2;  // not a look at one message
  if (consumes) {
    cache_.follow(handle, read.from, key, place.end);
  }
  const LoadedPtr block = cache_.block_or_park(key, read.from, block_load(object, place));
  if (!block) {
    return TENON_NOT_READY;
  }
  const tenon_status status =
      block->lost ? gap_until(read, place.end) : list_entries(block->block, read);
  if (status == TENON_OK && consumes) {
    read_ahead(queue, place.end);
  }
  return status;
}

void Reader::read_ahead(const Queue& queue, std::int64_t from) {
  for (int i = 0; i < kBlocksAhead && !queue.pieces(from).empty(); ++i) {
    const ObjectPtr& object = queue.topic->archived->objects[queue.pieces(from).front().object];
    const LoadedPtr index = cache_.expect(object->name, index_load(object));
    if (!index || blocks_from(index->index, queue.id, from).empty()) {
      return;
    }
    const BlockPlace& place = blocks_from(index->index, queue.id, from).front();
    cache_.expect(key_of(*object, place), block_load(object, place));
    from = place.end;
  }
}

tenon_status Reader::find_time(const Queue& queue, std::int64_t ms, Neighbours& found) {
  const Piece* piece = found.narrow(queue.pieces(), ms);
  if (piece == nullptr) {
    return TENON_OK;
  }
  const ObjectPtr& object = queue.topic->archived->objects[piece->object];
  const LoadedPtr index = cache_.get_or_park(object->name, Cache::Lane::kRead, index_load(object));
  if (!index) {
    return TENON_NOT_READY;
  }
  if (const BlockPlace* place = found.narrow(blocks_from(index->index, queue.id, 0), ms)) {
    const LoadedPtr block =
        cache_.get_or_park(key_of(*object, *place), Cache::Lane::kRead, block_load(object, *place));
    if (!block) {
      return TENON_NOT_READY;
    }
    found.narrow(std::span(block->block.records), ms);
  }
  return TENON_OK;
}

tenon_status Reader::offset_by_time(tenon_queue handle,
                                    std::int64_t ms,
                                    std::uint32_t boundary,
                                    std::int64_t& offset) {
  const Queue queue = topics_.find(handle);
  if (!queue.topic) {
    return TENON_OK;
  }
  const tenon_queue_bounds local = bounds_in_log(context_.local, handle, queue);
  const std::int64_t min = queue.min_offset(local);
  ms = std::clamp<std::int64_t>(ms, 0, INT64_MAX - 1) + (boundary == TENON_BOUNDARY_UPPER ? 1 : 0);
  Neighbours found;
  if (std::int64_t first_ms = 0; context_.local.time_of(handle, local.min_offset, &first_ms) >= 0) {
    found.after = {local.min_offset, first_ms};
  }
  if (min >= local.min_offset || (found.after && found.after->ms < ms)) {
    offset = std::max(offset, min);
    return TENON_OK;
  }
  if (const tenon_status status = find_time(queue, ms, found); status < 0) {
    return status;
  }
  offset = found.after ? std::min(found.after->offset, local.min_offset) : local.min_offset;
  if (queue.topic->may_have_more() && offset > queue.archived().next) {
    return cache_.lack_catalog();
  }
  if (found.before && boundary != TENON_BOUNDARY_LOWER &&
      (boundary == TENON_BOUNDARY_UPPER || !found.after ||
       ms - found.before->ms <= found.after->ms - ms)) {
    offset = found.before->offset;
  }
  offset = std::max(offset, min);
  return TENON_OK;
}

tenon_status Reader::time_of(tenon_queue handle,
                             std::int64_t offset,
                             std::int64_t* ms,
                             tenon_error* err) const {
  const Queue queue = topics_.find(handle);
  const tenon_queue_bounds local = bounds_in_log(context_.local, handle, queue);
  if (queue.topic && offset < queue.min_offset(local)) {
    return plugin::fail(err, TENON_NOT_FOUND, "the message has expired");
  }
  if (!queue.topic || offset >= local.min_offset) {
    return context_.local.call(context_.local.api.time_of, handle, offset, ms, err);
  }
  const std::span<const Piece> pieces = queue.pieces(offset);
  if (pieces.empty()) {
    return queue.topic->may_have_more()
               ? plugin::fail(err, TENON_IO, kNoCatalog)
               : context_.local.call(context_.local.api.time_of, handle, local.min_offset, ms, err);
  }
  const Piece& piece = pieces.front();
  *ms = piece.first_ms;
  if (offset > piece.first) {
    const double share = static_cast<double>(offset - piece.first) /
                         static_cast<double>(piece.end - 1 - piece.first);
    *ms += static_cast<std::int64_t>(share * static_cast<double>(piece.last_ms - piece.first_ms));
  }
  return TENON_OK;
}

}  // namespace tenon::archive

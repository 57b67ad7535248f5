// Reads of the storage as topics with a policy see them. The local log serves what it has.
#pragma once

#include "losses.h"
#include "topics.h"

#include <optional>
#include <span>

namespace tenon::archive {

/// An array of the ABI.
template <class T>
struct Strided {
  T* first = nullptr;
  std::size_t stride = 0;
  std::size_t size = 0;
  T& operator[](std::size_t i) const { return *TENON_AT_MUT(T, first, stride, i); }
};

/// The arguments of index_read.
struct IndexRead {
  std::int64_t from = 0;
  Strided<tenon_index_entry> out{};
  std::size_t* n = nullptr;
  std::int64_t* next = nullptr;
  tenon_hold* hold = nullptr;
};

/// Threads and statuses are those of tenon_storage. Nothing waits for the bucket.
class Reader {
 public:
  Reader(const Context& context, const Markers& markers, const Topics& topics, Cache& cache)
      : context_(context),
        markers_(markers),
        topics_(topics),
        cache_(cache) {}

  // By offset and time: read_queue.cpp
  tenon_status index_read(tenon_queue handle, const IndexRead& read);
  /// Corrects what the storage has found.
  tenon_status offset_by_time(tenon_queue handle,
                              std::int64_t ms,
                              std::uint32_t boundary,
                              std::int64_t& offset);
  /// Between the ends of an object it is an estimate, which takes no request.
  tenon_status time_of(tenon_queue handle,
                       std::int64_t offset,
                       std::int64_t* ms,
                       tenon_error* err) const;

  // By position and key: read_search.cpp, read_position.cpp
  /// Fills the views that the storage has left as removed.
  tenon_status complete_fetch(const tenon_extent* extents,
                              Strided<tenon_view> views,
                              tenon_hold& hold);
  tenon_status message_at(std::uint64_t phys, tenon_view& view, tenon_hold& hold);
  tenon_status query_keys(const Topic& topic,
                          tenon_key_query query,
                          Strided<tenon_extent> out,
                          tenon_key_result& result,
                          tenon_error* err);

 private:
  struct Neighbours;
  struct KeySearch;
  class PositionSearch;

  static std::string key_of(const Object& object, const BlockPlace& place);
  /// Part of the key of a search, whose result holds for its objects only.
  static std::size_t with_object(std::size_t fingerprint, const Object& object) {
    return fingerprint * 31 + std::hash<std::string>{}(object.name);
  }
  Cache::Load index_load(const ObjectPtr& object);
  Cache::Load block_load(const ObjectPtr& object, const BlockPlace& place);
  tenon_status read_archived(tenon_queue handle, const Queue& queue, const IndexRead& read);
  void read_ahead(const Queue& queue, std::int64_t from);
  tenon_status find_time(const Queue& queue, std::int64_t ms, Neighbours& found);

  /// @return TENON_NOT_FOUND if no object has the position
  tenon_status locate(std::uint64_t phys, LoadedPtr& found);
  /// The blocks that may have a hash. It waits for the bucket.
  Result<std::vector<BlockPlace>> blocks_with(const ObjectPtr& object, std::uint32_t hash);
  Result<Loaded> search_keys(const KeySearch& search);
  LoadedPtr search_keys_or_park(KeySearch search);

  const Context& context_;
  const Markers& markers_;
  const Topics& topics_;
  Cache& cache_;
  Losses losses_{context_, markers_};
};

}  // namespace tenon::archive

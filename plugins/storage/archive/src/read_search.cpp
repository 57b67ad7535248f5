#include "jobs.h"
#include "reader.h"

#include "tenon/proto/properties.h"
#include "tenon/store/record.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::archive {
namespace {

/// A key query is answered in parts of so many objects. The cache keeps each, so a request that has
/// timed out goes on when it is repeated, and one that is given up costs nothing more.
constexpr std::size_t kSearchedObjects = 64;
constexpr std::size_t kPagesAtOnce = 32;
constexpr std::size_t kBlocksAtOnce = 8;
constexpr std::size_t kFoundBytesMax = 16U << 20;  ///< no response is larger

/// Behind the views of one read.
struct Copies {
  ScopedHold local{};
  std::string records{};

  tenon_view view(std::size_t at, std::size_t bytes, std::uint64_t phys) const {
    const auto* const first = reinterpret_cast<const std::uint8_t*>(records.data());
    return {first + at, static_cast<std::uint32_t>(bytes), 0, phys, -1, 0, 0};
  }
};

tenon_hold hold_of(std::unique_ptr<Copies> copies) {
  const auto release = [](void* owner, std::uint64_t /*id*/) noexcept {
    const std::unique_ptr<Copies> gone(static_cast<Copies*>(owner));
  };
  return {copies.release(), release, 0};
}

bool has_unique_id(const proto::MessageView& record, std::string_view id) {
  bool found = false;
  proto::for_each_message(record, [&](const proto::MessageView& message) {
    found = found || proto::find_property(message.properties, proto::prop::kUniqKey) == id;
  });
  return found;
}

bool has_unique_id(const LocalLog& local, const tenon_extent& extent, std::string_view id) {
  record::Records records(local);
  const auto record = records.fetch({&extent, 1}) ? records.record(0) : std::nullopt;
  return record && has_unique_id(*record, id);
}

/// Keeps the newest records within a number and a size.
class NewestRecords {
 public:
  explicit NewestRecords(std::size_t most)
      : most_(most) {}

  void add(std::uint64_t phys, std::string_view record) {
    bytes_ += records_.emplace(phys, record).second ? record.size() : 0;
    while (records_.size() > most_ || (bytes_ > kFoundBytesMax && records_.size() > 1)) {
      const auto oldest = records_.extract(records_.begin());
      bytes_ -= oldest.mapped().size();
      dropped_phys_ = std::max(dropped_phys_, oldest.key());
    }
  }
  bool has_room_below(std::uint64_t phys) const {
    return records_.size() < most_ ? dropped_phys_ < phys
                                   : !records_.empty() && records_.begin()->first < phys;
  }
  const std::map<std::uint64_t, std::string>& records() const { return records_; }
  std::string joined() const {
    std::string all;
    for (const auto& [phys, record] : records_) {
      all += record;
    }
    return all;
  }

 private:
  std::size_t most_;
  std::size_t bytes_ = 0;
  std::uint64_t dropped_phys_ = 0;
  std::map<std::uint64_t, std::string> records_{};
};

}  // namespace

struct Reader::KeySearch {
  std::string topic{};
  std::string key{};
  tenon_key_query query{};  ///< its texts are not valid
  std::uint64_t below_phys = 0;
  std::vector<ObjectPtr> objects{};  ///< the newest first
};

Result<std::vector<BlockPlace>> Reader::blocks_with(const ObjectPtr& object, std::uint32_t hash) {
  TENON_TRY(const LoadedPtr loaded, cache_.load_now(object->name, index_load(object)));
  std::vector<BlockPlace> places;
  if (!loaded->lost) {
    const ObjectIndex& index = loaded->index;
    const auto read_page = [&]() -> Result<Loaded> {
      TENON_TRY(const auto numbers, find_blocks(context_.bucket, *object, index, hash));
      for (const std::uint32_t number : numbers) {
        places.push_back(index.blocks[number]);
      }
      return Loaded{};
    };
    TENON_TRY(losses_.load(*object, index.page_for(hash), 0, read_page));
  }
  return places;
}

tenon_status Reader::complete_fetch(const tenon_extent* extents,
                                    Strided<tenon_view> views,
                                    tenon_hold& hold) {
  const auto is_removed = [&](std::size_t i) {
    return views[i].ptr == nullptr && views[i].flags == 0;
  };
  std::size_t bytes = 0;
  for (std::size_t i = 0; i < views.size; ++i) {
    bytes += is_removed(i) ? extents[i].bytes : 0;
  }
  if (bytes == 0) {
    return TENON_OK;
  }
  auto copies = std::make_unique<Copies>();
  std::swap<tenon_hold>(copies->local, hold);
  copies->records.reserve(bytes);  // the views must stay valid
  LoadedPtr loaded;
  for (std::size_t i = 0; i < views.size; ++i) {
    const tenon_extent& extent = extents[i];
    if (!is_removed(i) || extent.bytes == 0) {
      continue;
    }
    const BlockRecord* record = loaded ? loaded->block.find(extent.phys) : nullptr;
    if (record == nullptr) {
      const tenon_status status = locate(extent.phys, loaded);
      if (status == TENON_NOT_READY) {
        return status;
      }
      record = status < 0 ? nullptr : loaded->block.find(extent.phys);
    }
    if (record != nullptr && record->phys == extent.phys && record->bytes == extent.bytes) {
      views[i] = copies->view(copies->records.size(), extent.bytes, extent.phys);
      copies->records += loaded->block.bytes_of(*record);
    }
  }
  hold = hold_of(std::move(copies));
  return TENON_OK;
}

tenon_status Reader::message_at(std::uint64_t phys, tenon_view& view, tenon_hold& hold) {
  LoadedPtr loaded;
  if (const tenon_status status = locate(phys, loaded); status < 0) {
    return status;
  }
  const BlockRecord& record = *loaded->block.find(phys);
  const proto::MessageView message = loaded->block.view_of(record);
  // The cache outlasts deletions and expiry.
  const Queue queue{topics_.find(message.topic), record.queue_id};
  if (!queue.topic || !queue.topic->archived || phys < queue.topic->archived->since_phys ||
      queue.pieces().empty() || record.first < queue.pieces().front().first) {
    return TENON_NOT_FOUND;
  }
  auto copies = std::make_unique<Copies>();
  if (phys == record.phys) {
    copies->records = loaded->block.bytes_of(record);
  } else if (proto::InnerBatch batch(message);
             batch.seek(record.first + static_cast<std::int64_t>(phys - record.phys - 1))) {
    batch.append_record(copies->records);
  } else {
    return TENON_NOT_FOUND;
  }
  view = copies->view(0, copies->records.size(), phys);
  hold = hold_of(std::move(copies));
  return TENON_OK;
}

Result<Loaded> Reader::search_keys(const KeySearch& search) {
  tenon_key_query query = search.query;
  query.topic = plugin::str(search.topic);
  query.key = plugin::str(search.key);
  NewestRecords found(query.max);
  std::mutex mutex;
  const auto collect = [&](const ObjectPtr& object, const BlockPlace& place) -> Result<> {
    if (const std::scoped_lock lock(mutex); !found.has_room_below(object->end_phys)) {
      return ok();
    }
    TENON_TRY(const Loaded loaded, block_load(object, place)());
    const Block& block = loaded.block;
    for (const BlockRecord& record : block.records) {
      if (record.phys < search.below_phys && store::matches(block.view_of(record), query)) {
        const std::scoped_lock lock(mutex);
        found.add(record.phys, block.bytes_of(record));
      }
    }
    return ok();
  };
  std::vector<std::vector<BlockPlace>> places(search.objects.size());
  std::vector<Result<>> looked_up(search.objects.size(), Result<>(ok()));
  TENON_TRY(in_parallel(places.size(), kPagesAtOnce, [&](std::size_t i) -> Result<> {
    if (auto with_hash = blocks_with(search.objects[i], hash_of_key(search.key))) {
      places[i] = std::move(with_hash.value());
    } else if (is_loss(with_hash.error())) {
      looked_up[i] = with_hash.error();  // newer objects may have enough
    } else {
      return with_hash.error();
    }
    return ok();
  }));
  std::vector<std::pair<ObjectPtr, BlockPlace>> blocks;
  for (std::size_t i = 0; i < places.size(); ++i) {
    for (const BlockPlace& place : places[i]) {
      blocks.emplace_back(search.objects[i], place);
    }
  }
  TENON_TRY(in_parallel(blocks.size(), kBlocksAtOnce, [&](std::size_t i) {
    return collect(blocks[i].first, blocks[i].second);
  }));
  for (std::size_t i = 0; i < places.size(); ++i) {
    if (found.has_room_below(search.objects[i]->end_phys)) {
      TENON_TRY(looked_up[i]);
    }
  }
  TENON_TRY(Block block, parse_block(found.joined()));
  return Loaded{.block = std::move(block)};
}

LoadedPtr Reader::search_keys_or_park(KeySearch search) {
  // Limits that exclude nothing move with the clock and the log, and must not make a new search.
  std::size_t fingerprint = 0;
  std::uint64_t end_phys = 0;
  std::int64_t first_ms = INT64_MAX;
  std::int64_t last_ms = 0;
  for (const ObjectPtr& object : search.objects) {
    fingerprint = with_object(fingerprint, *object);
    end_phys = std::max(end_phys, object->end_phys);
    first_ms = std::min(first_ms, object->first_ms());
    last_ms = std::max(last_ms, object->last_ms());
  }
  const std::string name = fmt::format("key {} {} {} {} {} {}",
                                       fingerprint,
                                       std::min(search.below_phys, end_phys),
                                       std::max(search.query.begin_ms, first_ms),
                                       std::min(search.query.end_ms, last_ms),
                                       search.query.max,
                                       search.key);
  return cache_.get_or_park(
      name, Cache::Lane::kKey, [this, part = std::move(search)] { return search_keys(part); });
}

tenon_status Reader::query_keys(const Topic& topic,
                                tenon_key_query query,
                                Strided<tenon_extent> out,
                                tenon_key_result& result,
                                tenon_error* err) {
  const LocalLog& local = context_.local;
  // The search itself ignores the expiry, which moves on while the request is parked.
  KeySearch search{topic.name, std::string(plugin::text(query.key)), query};
  const std::int64_t begin_ms = std::max(query.begin_ms, topic.expiry_ms);
  query.begin_ms = topic.policy.retention_ms > 0 ? begin_ms : query.begin_ms;
  const tenon_status status =
      local.call(local.api.query_keys, &query, out.first, out.stride, &result, err);
  search.below_phys = local.log_bounds().min_phys;
  if (status < 0 || result.count >= query.max || search.below_phys == 0 ||
      (result.count > 0 && has_unique_id(local, out[0], search.key))) {
    return status;
  }
  if (!topic.archived) {
    return topic.unknown ? cache_.lack_catalog() : status;
  }
  std::vector<ObjectPtr> left;
  std::ranges::copy_if(topic.archived->objects, std::back_inserter(left), [&](const auto& o) {
    return o->first_phys < search.below_phys && o->first_ms() <= query.end_ms &&
           o->last_ms() >= begin_ms;
  });
  NewestRecords found(query.max - result.count);
  const auto may_add = [&](const ObjectPtr& o) { return found.has_room_below(o->end_phys); };
  // A unique id is only sent again within moments.
  bool has_id = false;
  for (std::size_t searched = 0;
       !(has_id && searched >= kSearchedObjects) && std::ranges::any_of(left, may_add);
       searched += search.objects.size()) {
    const std::size_t older = (left.size() - 1) / kSearchedObjects * kSearchedObjects;
    search.objects.assign(left.rbegin(), left.rend() - static_cast<std::ptrdiff_t>(older));
    left.resize(older);
    const LoadedPtr part = search_keys_or_park(search);
    if (!part) {
      return TENON_NOT_READY;
    }
    for (const BlockRecord& record : part->block.records) {
      if (record.last_ms >= begin_ms) {
        found.add(record.phys, part->block.bytes_of(record));
        has_id = has_id || has_unique_id(part->block.view_of(record), search.key);
      }
    }
  }
  for (auto it = found.records().rbegin(); it != found.records().rend(); ++it) {
    out[result.count++] = {it->first, static_cast<std::uint32_t>(it->second.size()), 0};
  }
  return search.objects.empty() ? status : tenon_status{TENON_OK};
}

}  // namespace tenon::archive

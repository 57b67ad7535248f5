#include "reader.h"

#include "tenon/proto/properties.h"
#include "tenon/store/record.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::size_t kSearchedObjects = 64;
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

/// Part of the key of a search, whose result holds for these objects only.
std::size_t fingerprint(const std::vector<ObjectPtr>& objects) {
  std::size_t hash = 0;
  for (const ObjectPtr& object : objects) {
    hash = hash * 31 + std::hash<std::string>{}(object->name);
  }
  return hash;
}

bool has_unique_id(const LocalLog& local, const tenon_extent& extent, std::string_view id) {
  record::Records records(local);
  bool found = false;
  if (const auto record = records.fetch({&extent, 1}) ? records.record(0) : std::nullopt) {
    proto::for_each_message(*record, [&](const proto::MessageView& message) {
      found = found || proto::find_property(message.properties, proto::prop::kUniqKey) == id;
    });
  }
  return found;
}

/// Keeps the newest records within a number and a size.
class NewestRecords {
 public:
  explicit NewestRecords(std::size_t most)
      : most_(most) {}

  void add(std::uint64_t phys, std::string_view record) {
    bytes_ += records_.emplace(phys, record).second ? record.size() : 0;
    while (records_.size() > most_ || (bytes_ > kFoundBytesMax && records_.size() > 1)) {
      bytes_ -= records_.extract(records_.begin()).mapped().size();
    }
  }
  bool has_room_below(std::uint64_t phys) const {
    return records_.size() < most_ || records_.begin()->first < phys;
  }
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

Result<> Reader::for_each_block(const ObjectPtr& object,
                                std::uint32_t hash,
                                const std::function<void(const Block&)>& use) {
  TENON_TRY(const LoadedPtr index, cache_.load_now(object->name, index_load(object)));
  TENON_TRY(const auto numbers, find_blocks(context_.bucket, *object, index->index, hash));
  for (const std::uint32_t number : numbers) {
    const BlockPlace& place = index->index.blocks[number];
    TENON_TRY(const LoadedPtr block,
              cache_.load_now(key_of(*object, place), block_load(object, place)));
    use(block->block);
  }
  return ok();
}

Result<Loaded> Reader::search_position(const std::vector<ObjectPtr>& objects, std::uint64_t phys) {
  std::string found;
  Result<> searched = ok();
  for (const ObjectPtr& object : objects) {
    const auto read = for_each_block(object, hash_of_position(phys), [&](const Block& block) {
      if (const BlockRecord* record = block.find(phys)) {
        found = block.bytes_of(*record);
      }
    });
    if (!found.empty()) {
      TENON_TRY(Block block, parse_block(std::move(found)));
      return Loaded{.block = std::move(block)};
    }
    if (!read && read.error().code != Errc::kCorrupt && read.error().code != Errc::kNotFound) {
      return read.error();
    }
    searched = read ? searched : read;  // the damaged object may be of another topic
  }
  TENON_TRY(searched);
  return Loaded{};
}

tenon_status Reader::locate(std::uint64_t phys, LoadedPtr& found) {
  found = cache_.find(phys);
  if (found) {
    return TENON_OK;
  }
  std::vector<ObjectPtr> objects;
  bool unknown = false;
  for (const auto topics = topics_.all(); const auto& [name, topic] : *topics) {
    unknown = unknown || topic->unknown;
    if (topic->archived) {
      std::ranges::copy_if(
          topic->archived->objects, std::back_inserter(objects), [&](const auto& o) {
            return o->first_phys <= phys && phys < o->end_phys;
          });
    }
  }
  if (!objects.empty()) {
    found = cache_.get_or_park(fmt::format("at {} {}", phys, fingerprint(objects)),
                               Cache::Lane::kSearch,
                               [this, objects, phys] { return search_position(objects, phys); });
    if (!found || !found->block.records.empty()) {
      return found ? TENON_OK : TENON_NOT_READY;
    }
  }
  return unknown ? cache_.fail(kNoCatalog) : TENON_NOT_FOUND;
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
  const auto collect = [&](const Block& block) {
    for (const BlockRecord& record : block.records) {
      if (record.phys < search.below_phys && store::matches(block.view_of(record), query)) {
        found.add(record.phys, block.bytes_of(record));
      }
    }
  };
  for (const ObjectPtr& object : search.objects) {
    if (found.has_room_below(object->end_phys)) {
      TENON_TRY(for_each_block(object, hash_of_key(search.key), collect));
    }
  }
  TENON_TRY(Block block, parse_block(found.joined()));
  return Loaded{.block = std::move(block)};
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
    return topic.unknown ? cache_.fail(kNoCatalog) : status;
  }
  std::ranges::copy_if(
      topic.archived->objects, std::back_inserter(search.objects), [&](const auto& o) {
        return o->first_phys < search.below_phys && o->first_ms() <= query.end_ms &&
               o->last_ms() >= begin_ms;
      });
  if (search.objects.empty()) {
    return status;
  }
  const std::size_t candidates = search.objects.size();
  std::ranges::reverse(search.objects);
  search.objects.resize(std::min(candidates, kSearchedObjects));
  const std::string name = fmt::format("key {} {} {} {} {} {}",
                                       fingerprint(search.objects),
                                       search.below_phys,
                                       search.query.begin_ms,
                                       query.end_ms,
                                       query.max,
                                       search.key);
  const LoadedPtr found = cache_.get_or_park(
      name, Cache::Lane::kSearch, [this, search] { return search_keys(search); });
  if (!found) {
    return TENON_NOT_READY;
  }
  const auto& records = found->block.records;
  for (auto it = records.rbegin(); it != records.rend() && result.count < query.max; ++it) {
    if (it->last_ms >= begin_ms) {
      out[result.count++] = {it->phys, it->bytes, 0};
    }
  }
  if (result.count == 0 && candidates > kSearchedObjects) {
    return plugin::fail(err,
                        TENON_IO,
                        fmt::format("the newest {} of {} archived objects do not have the key; ask "
                                    "for a narrower time range",
                                    kSearchedObjects,
                                    candidates));
  }
  return TENON_OK;
}

}  // namespace tenon::archive

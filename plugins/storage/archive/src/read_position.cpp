// Which object has the message at a position of the log. The objects of all topics overlap there.
#include "jobs.h"
#include "reader.h"

#include "tenon/archive/positions.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::archive {

/// Tries each object once, the likely ones first.
class Reader::PositionSearch {
 public:
  struct Candidate {
    ObjectPtr object{};
    std::uint16_t tag = 0;
  };

  PositionSearch(Reader& reader, std::vector<Candidate> candidates, std::uint64_t phys)
      : reader_(reader),
        left_(std::move(candidates)),
        phys_(phys) {}

  Result<Loaded> run() {
    const Result<> searched = try_all();
    if (found_) {
      TENON_TRY(Block block, parse_block(std::move(record_)));
      return Loaded{.block = std::move(block)};
    }
    TENON_TRY(searched);
    TENON_TRY(damage_);
    return Loaded{};
  }

 private:
  static constexpr std::size_t kAtOnce = 16;

  Result<> try_all() {
    std::ranges::sort(left_, std::greater(), [](const Candidate& one) {
      const Object& o = *one.object;
      return static_cast<double>(o.messages) / static_cast<double>(o.end_phys - o.first_phys);
    });
    // A retry follows a pull.
    const auto was_read = [&](const Candidate& one) {
      return reader_.cache_.was_read(one.object->name);
    };
    if (std::ranges::count_if(left_, was_read) <= 2) {
      TENON_TRY(try_those(was_read));
    }
    if (!found_ && left_.size() > kFewTopics) {
      TENON_TRY(try_by_maps());
    }
    return try_those([](const Candidate&) { return true; });
  }

  Result<> try_by_maps() {
    const CatalogPtr catalog = reader_.markers_.known().catalog;
    if (!catalog) {
      return ok();
    }
    for (auto name = catalog->retired.rbegin(); name != catalog->retired.rend() && !found_;
         ++name) {
      const auto map = parse_position_map(*name);
      if (!map || phys_ < map->first_phys || phys_ >= map->end_phys) {
        continue;
      }
      if (const auto tags = read_tags(*map)) {
        TENON_TRY(try_those(
            [&](const Candidate& one) { return std::ranges::count(tags.value(), one.tag) > 0; }));
      } else if (!is_loss(tags.error())) {
        return tags.error();
      }
    }
    return ok();
  }

  Result<std::vector<std::uint32_t>> read_tags(const Object& map) {
    Bucket& bucket = reader_.context_.bucket;
    const auto load = [&]() -> Result<Loaded> {
      TENON_TRY(ObjectIndex index, read_index(bucket, map));
      return Loaded{.index = std::move(index)};
    };
    TENON_TRY(const LoadedPtr index, reader_.cache_.load_now(map.name, load));
    return find_topic_tags(bucket, map, index->index, phys_);
  }

  Result<> try_those(const std::function<bool(const Candidate&)>& is_likely) {
    const auto first = std::stable_partition(left_.begin(), left_.end(), std::not_fn(is_likely));
    const std::vector<Candidate> likely(first, left_.end());
    left_.erase(first, left_.end());
    const std::size_t at_once = likely.size() > kFewTopics && !found_ ? kAtOnce : 1;
    return in_parallel(likely.size(), at_once, [&](std::size_t i) -> Result<> {
      Result<> read = found_ ? Result<>(ok()) : try_object(likely[i].object);
      if (!read && is_loss(read.error())) {
        const std::scoped_lock lock(mutex_);
        std::swap(damage_, read);  // the damaged object may be of another topic
        return ok();
      }
      return read;
    });
  }

  Result<> try_object(const ObjectPtr& object) {
    TENON_TRY(const auto places, reader_.blocks_with(object, hash_of_position(phys_)));
    for (const BlockPlace& place : places) {
      TENON_TRY(const LoadedPtr loaded,
                reader_.cache_.load_now(key_of(*object, place), reader_.block_load(object, place)));
      if (const BlockRecord* record = loaded->block.find(phys_)) {
        const std::scoped_lock lock(mutex_);
        record_ = loaded->block.bytes_of(*record);
        found_ = true;
      }
    }
    return ok();
  }

  Reader& reader_;
  std::vector<Candidate> left_;
  const std::uint64_t phys_;
  std::atomic<bool> found_{false};
  std::mutex mutex_;
  std::string record_{};
  Result<> damage_ = ok();
};

tenon_status Reader::locate(std::uint64_t phys, LoadedPtr& found) {
  found = cache_.find(phys);
  if (found) {
    return TENON_OK;
  }
  std::vector<PositionSearch::Candidate> candidates;
  std::size_t fingerprint = 0;
  bool unknown = false;
  for (const auto topics = topics_.all(); const auto& [name, topic] : *topics) {
    unknown = unknown || topic->unknown;
    if (!topic->archived) {
      continue;
    }
    for (const ObjectPtr& object : topic->archived->objects) {
      if (object->first_phys <= phys && phys < object->end_phys) {
        candidates.push_back({object, topic_tag(name)});
        fingerprint = with_object(fingerprint, *object);
      }
    }
  }
  if (!candidates.empty()) {
    found = cache_.get_or_park(
        fmt::format("at {} {}", phys, fingerprint),
        Cache::Lane::kPosition,
        [this, candidates, phys] { return PositionSearch(*this, candidates, phys).run(); });
    if (!found || !found->block.records.empty()) {
      return found ? TENON_OK : TENON_NOT_READY;
    }
  }
  return unknown ? cache_.lack_catalog() : TENON_NOT_FOUND;
}

}  // namespace tenon::archive

#include "tenon/archive/positions.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

namespace tenon::archive {

std::uint16_t topic_tag(std::string_view topic) {
  return static_cast<std::uint16_t>(hash_of_key(topic));
}

void PositionMapBuilder::add(std::uint16_t tag, const proto::MessageView& record) {
  const auto phys = static_cast<std::uint64_t>(record.phys_offset);
  const std::uint64_t last = phys + static_cast<std::uint64_t>(proto::inner_batch_count(record));
  for (std::uint64_t position = phys; position <= last; ++position) {
    entries_.push_back(std::uint64_t{hash_of_position(position)} << 32 | tag);
  }
  first_phys_ = std::min(first_phys_, phys);
  end_phys_ = std::max(end_phys_, last + 1);
}

void PositionMapBuilder::add(const PositionMapBuilder& other) {
  entries_.insert(entries_.end(), other.entries_.begin(), other.entries_.end());
  first_phys_ = std::min(first_phys_, other.first_phys_);
  end_phys_ = std::max(end_phys_, other.end_phys_);
}

std::pair<std::string, std::string> PositionMapBuilder::finish() {
  ObjectBuilder builder(0, std::move(entries_));
  std::string content(builder.finish());
  const Part& index = builder.object().index;
  return {fmt::format("positions/{:020}-{}-{}-{}-{}-{}",
                      first_phys_,
                      end_phys_,
                      index.at,
                      index.bytes,
                      index.plain_bytes,
                      index.crc),
          std::move(content)};
}

std::optional<Object> parse_position_map(std::string_view name) {
  const std::size_t directory_bytes = name.rfind('/') + 1;
  const std::string_view directory = name.substr(0, directory_bytes);
  if (!directory.ends_with("/positions/") || std::ranges::count(directory, '/') != 5) {
    return std::nullopt;
  }
  std::string_view rest = name.substr(directory_bytes);
  const auto take = [&](auto& number) {
    const auto [end, error] = std::from_chars(rest.data(), rest.data() + rest.size(), number);
    rest.remove_prefix(static_cast<std::size_t>(end - rest.data()));
    const bool sound = error == std::errc() && rest.starts_with('-');
    rest.remove_prefix(sound ? 1 : 0);
    return sound;
  };
  Object map{std::string(name)};
  const bool sound = take(map.first_phys) && take(map.end_phys) && take(map.index.at) &&
                     take(map.index.bytes) && take(map.index.plain_bytes) && take(map.index.crc);
  return sound && map.index.bytes > 0 ? std::optional(std::move(map)) : std::nullopt;
}

std::set<std::string> useful_position_maps(const Catalog& catalog) {
  // Compaction shrinks objects and no map, so the oldest maps go when they outweigh the objects.
  std::uint64_t room = 0;
  std::vector<std::uint64_t> firsts;  // of the topics
  for (const auto& [name, topic] : catalog.topics) {
    firsts.push_back(UINT64_MAX);
    for (const ObjectPtr& object : topic.objects) {
      room += object->stored_bytes();
      firsts.back() = std::min(firsts.back(), object->first_phys);
    }
  }
  std::ranges::sort(firsts);
  std::set<std::string> useful;
  for (auto name = catalog.retired.rbegin(); name != catalog.retired.rend(); ++name) {
    if (const auto map = parse_position_map(*name); map && firsts.size() > kFewTopics &&
                                                    firsts[kFewTopics] < map->end_phys &&
                                                    map->stored_bytes() <= room) {
      room -= map->stored_bytes();
      useful.insert(*name);
    }
  }
  return useful;
}

Result<std::vector<std::uint32_t>> find_topic_tags(Bucket& bucket,
                                                   const Object& map,
                                                   const ObjectIndex& index,
                                                   std::uint64_t phys) {
  const std::uint32_t hash = hash_of_position(phys);
  TENON_TRY(const std::string page, read_part(bucket, map, index.page_for(hash)));
  return parse_page(page, hash, std::size_t{UINT16_MAX} + 1);
}

}  // namespace tenon::archive

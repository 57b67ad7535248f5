// Position maps: which topic had the message at a position of the log. They only shorten a search,
// and may be missing. The layout is in the README.
#pragma once

#include "tenon/archive/catalog.h"

#include <optional>

namespace tenon::archive {

/// Among so many topics, a search needs no map.
inline constexpr std::size_t kFewTopics = 4;

/// What a map says in place of a topic's name.
std::uint16_t topic_tag(std::string_view topic);

class PositionMapBuilder {
 public:
  void add(std::uint16_t tag, const proto::MessageView& record);
  void add(const PositionMapBuilder& other);
  std::size_t size() const { return entries_.size(); }
  /// Once, after at least one add(). @return the start of its name below the root, and its content
  std::pair<std::string, std::string> finish();

 private:
  std::uint64_t first_phys_ = UINT64_MAX;
  std::uint64_t end_phys_ = 0;
  std::vector<std::uint64_t> entries_{};
};

/// Name, index and positions of a map; nothing for the name of something else.
std::optional<Object> parse_position_map(std::string_view name);
/// The maps of a catalog that are worth their room.
std::set<std::string> useful_position_maps(const Catalog& catalog);
/// One request. @return the tags of the topics that may have the position
Result<std::vector<std::uint32_t>> find_topic_tags(Bucket& bucket,
                                                   const Object& map,
                                                   const ObjectIndex& index,
                                                   std::uint64_t phys);

}  // namespace tenon::archive

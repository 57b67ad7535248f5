// What a marker says beside the name of its catalog, in its properties. With them the
// log can expire while the catalog can be neither read nor replaced.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

namespace tenon::archive {

/// The log position of each topic's last deletion.
using DeletedTopics = std::map<std::string, std::uint64_t, std::less<>>;

struct MarkerNotes {
  bool empty = false;  ///< the catalog has no topic
  /// Of the deletions before this position, `deleted` has all that end a topic of the catalog.
  std::uint64_t checked_phys = 0;
  DeletedTopics deleted{};
  /// The topics of which the catalog has unread messages, or "*" for too many to name.
  std::set<std::string, std::less<>> unread{};
  bool operator==(const MarkerNotes&) const = default;

  bool carries(std::string_view topic, std::uint64_t phys) const;
  /// Takes in those that fit so many bytes of properties, and lowers checked_phys to the others.
  void add(const DeletedTopics& more, std::size_t bytes_max);
  void add_unread(std::string_view topic);
  bool may_have_unread(std::string_view topic) const;
  std::string properties() const;
};

/// Malformed or absent notes say nothing.
MarkerNotes parse_marker_notes(std::string_view properties);

}  // namespace tenon::archive

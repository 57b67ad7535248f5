// Catalogs: which objects count, and what a restore needs beside them. The layout is in the README.
#pragma once

#include "tenon/archive/object.h"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace tenon::archive {

/// Its last message, the marker, names the catalog that counts.
inline constexpr std::string_view kMarkerTopic = "TENON_ARCHIVE";

/// What the attributes of a topic ask for.
struct Policy {
  std::int64_t retention_ms = 0;  ///< 0: the broker's, or for ever if it is compacted
  bool compacted = false;
  bool operator==(const Policy&) const = default;
};

/// What one object has of a queue.
struct Piece : Span {
  std::uint32_t object = 0;  ///< in ArchivedTopic::objects
};

struct ArchivedQueue {
  std::int64_t next = 0;         ///< a lower offset that is in no object has no message
  std::uint64_t below_phys = 0;  ///< all lower offsets were stored before this position
  std::vector<Piece> pieces{};   ///< ascending; not stored, but filled when a catalog is read
};

using ObjectPtr = std::shared_ptr<const Object>;

struct Compaction {
  std::uint32_t clean_objects = 0;  ///< no key is twice in so many objects at the front
  /// The tombstones before this position had been compacted at that time.
  std::uint64_t seen_phys = 0;
  std::int64_t seen_ms = 0;
  std::uint64_t tombstones = 0;  ///< that the last pass kept, and a later one can remove
};

struct ArchivedTopic {
  std::uint64_t since_phys = 0;  ///< a deletion of the name at a later position ends this topic
  Policy policy{};
  std::int64_t merged_ms = 0;
  Compaction compaction{};
  std::map<std::uint32_t, ArchivedQueue> queues{};
  std::vector<ObjectPtr> objects{};  ///< each queue's offsets ascend from one to the next
};

/// The broker's tables, in the JSON of their files.
struct Tables {
  std::string topics{};
  std::string groups{};
  std::string offsets{};  ///< of archived topics
  bool operator==(const Tables&) const = default;
};

/// A restore begins a *generation*: the sequence numbers from a multiple of this on.
inline constexpr std::uint64_t kGenerationCatalogs = 1'000'000'000;
inline constexpr std::uint64_t kGenerationMax = 9'999'999'999;

struct CatalogName {
  std::string name{};
  std::uint64_t bytes = 0;
  // Only in the marker that a restore writes, and in its repetitions.
  std::uint64_t generation = 0;  ///< that the next catalog begins
  bool rehearsal = false;        ///< there is to be no next catalog
  bool operator==(const CatalogName&) const = default;

  std::string root() const;  ///< v1/<cluster>/<broker>/<archive id>/
  std::uint64_t sequence() const;
  std::string writer() const;
  std::string marker() const;  ///< the body of the message that names it
};

struct Catalog {
  CatalogName self{};  ///< not stored
  CatalogName base{};  ///< the whole catalog whose objects this one refers to; empty if it is whole
  std::uint64_t sequence = 0;
  std::int64_t written_ms = 0;
  std::int64_t trusted_ms = 0;  ///< follows the wall clock, but does not jump with it
  std::uint64_t log_end = 0;
  std::uint64_t segment_bytes = 0;
  std::string cluster{};
  std::string broker{};
  Tables tables{};
  std::map<std::string, ArchivedTopic, std::less<>> topics{};
  std::set<std::string> retired{};  ///< objects and catalogs that await their deletion

  /// Of itself, its base and its objects.
  std::set<std::string> live_names() const;
  const ArchivedTopic* find(std::string_view topic) const;
};

/// Any text as one part of an object's name.
std::string name_part(std::string_view text);
bool is_catalog_name(std::string_view name);
std::optional<CatalogName> parse_marker(std::string_view body);

/// @param base  the one that catalog.base names, or null
std::string encode_catalog(const Catalog& catalog, const Catalog* base);
/// The uncompressed body. @param base  null if it is whole
Result<Catalog> parse_catalog(std::string_view plain, const CatalogName& self, const Catalog* base);

using CatalogSource = std::function<Result<std::string>(const CatalogName&)>;
/// Asks the source for the catalog, and for its base if it has one.
Result<Catalog> read_catalog(const CatalogSource& source, const CatalogName& name);
Result<Catalog> read_catalog(Bucket& bucket, const CatalogName& name);
/// Its `written_ms`. Verifies the whole file, and needs no base.
Result<std::int64_t> read_catalog_time(Bucket& bucket, const CatalogName& name);

}  // namespace tenon::archive

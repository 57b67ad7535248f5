// An archive as a tool finds it in its bucket, without a log that says which catalog counts.
#pragma once

#include "tenon/archive/catalog.h"

#include <map>
#include <string>
#include <vector>

namespace tenon::archive {

struct DatedCatalog {
  CatalogName self{};
  std::int64_t written_ms = 0;  ///< the file's time if it cannot be read
};

struct Inventory {
  Catalog catalog{};
  std::map<std::string, std::string> unreadable{};  ///< newer catalogs, each with its error
  std::vector<CatalogName> catalogs{};              ///< all that the archive has
  /// The last of each writer that may have what the catalog lacks.
  std::vector<DatedCatalog> others{};
  std::uint64_t generation = 0;  ///< the highest in the archive
  /// Objects and catalogs that it neither lists nor has retired: of a round that is under way, or
  /// of a master that has died or was deposed.
  std::vector<ListedObject> unnamed{};
  std::vector<std::string> abandoned{};  ///< those that are a day older than the catalog
};

/// @param archive  a part of the path of the archive that is meant; may be empty if there is one
/// @param catalog  the last part of its name; empty for the newest that can be read
/// @return kConflict, with the candidates, if the choice is not clear
Result<Inventory> take_inventory(Bucket& bucket,
                                 const std::string& archive,
                                 const std::string& catalog);

/// By the time in each writer's last catalog, since a copy changes the times of files.
void sort_newest_first(Bucket& bucket, std::vector<ListedObject>& catalogs);

/// Reads all of it, and compares it with what the catalog says.
Result<> verify_object(Bucket& bucket, std::string_view topic, const Object& object);

}  // namespace tenon::archive

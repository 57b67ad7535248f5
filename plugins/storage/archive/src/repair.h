// A master looks after the catalog that counts. It replaces one that is damaged, and one that names
// objects which the operator has declared lost.
#pragma once

#include "topics.h"

#include <functional>
#include <optional>
#include <span>

namespace tenon::archive {

/// Thread: the writer's.
class Repair {
 public:
  /// @param end_writer  called before a catalog is written
  Repair(const Context& context, Markers& markers, Topics& topics, std::function<void()> end_writer)
      : context_(context),
        markers_(markers),
        topics_(topics),
        end_writer_(std::move(end_writer)) {}

  /// Looks into the bucket if it is time. @param troubled  the archive has a problem, so sooner
  Result<> inspect(bool troubled);
  /// For when the last marker's catalog cannot be read. @return the error with the ways out, unless
  /// the operator has declared the catalog lost
  Result<> without_catalog(Error cause);

 private:
  using Listing = std::span<const ListedObject>;

  bool may_write(const ArchiveState& known);
  Result<> check_catalog(const ArchiveState& known);
  Result<bool> is_left_behind(const Catalog& catalog, Listing catalogs);
  Result<std::string> find_damage(const Catalog& catalog, Listing catalogs);
  Result<> replace(const ArchiveState& known, Catalog next, bool declared_lost);
  Result<> replace_lost(const ArchiveState& known, Catalog next, Listing all);

  const Context& context_;
  Markers& markers_;
  Topics& topics_;
  const std::function<void()> end_writer_;
  std::optional<std::int64_t> listed_ms_{};
  std::optional<std::int64_t> read_ms_{};
};

}  // namespace tenon::archive

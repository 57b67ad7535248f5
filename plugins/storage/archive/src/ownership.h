// Who may write to an archive after a restore: the broker group of the latest generation.
#pragma once

#include "context.h"

#include "tenon/archive/catalog.h"

#include <optional>
#include <span>

namespace tenon::archive {

/// Lasts for one time as master. Thread: the writer's.
class Ownership {
 public:
  explicit Ownership(const Context& context)
      : context_(context) {}

  /// Before any work, which an error forbids. Begins the generation of a restored store.
  /// @return whether the draft has to be published even if nothing else has changed
  Result<bool> claim(Catalog& draft);
  /// Before deletions. @param catalogs  all of the archive, just listed
  Result<> confirm(const Catalog& draft, std::span<const ListedObject> catalogs);

 private:
  const Context& context_;
  std::optional<std::int64_t> listed_ms_{};
  std::string later_{};  ///< a catalog of a later generation
};

}  // namespace tenon::archive

#include "ownership.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

namespace tenon::archive {
namespace {

Error replaced_by(const std::string& catalog) {
  return {
      Errc::kConflict,
      fmt::format("a broker group that was restored from the archive has taken it over, so this "
                  "one writes and deletes nothing there; stop this one, or stop the other and "
                  "remove its catalogs, from {} on",
                  catalog)};
}

}  // namespace

Result<bool> Ownership::claim(Catalog& draft) {
  if (draft.self.rehearsal) {
    return Error{
        Errc::kDenied,
        "this store is from tenon archive restore --rehearse, so nothing is written to the "
        "archive; to go on for good, restore without that flag"};
  }
  if (draft.self.name.empty()) {
    return false;
  }
  draft.sequence = std::max(draft.sequence, draft.self.generation * kGenerationCatalogs);
  const std::int64_t now_ms = context_.steady_ms();
  if (!listed_ms_ || now_ms - *listed_ms_ >= context_.options.upload_every_ms) {
    // A failure stops nothing: uploads do the owner no harm, and deletions ask again.
    if (const auto catalogs = context_.bucket.list(draft.self.root() + "catalog/")) {
      std::ignore = confirm(draft, catalogs.value());
    }
    listed_ms_ = context_.steady_ms();
  }
  if (!later_.empty()) {
    return replaced_by(later_);
  }
  return draft.self.generation > 0;
}

Result<> Ownership::confirm(const Catalog& draft, std::span<const ListedObject> catalogs) {
  later_.clear();
  for (const ListedObject& object : catalogs) {
    if (is_catalog_name(object.name) &&
        CatalogName{object.name}.sequence() / kGenerationCatalogs >
            draft.sequence / kGenerationCatalogs &&
        (later_.empty() || object.name < later_)) {
      later_ = object.name;
    }
  }
  context_.counters.taken_over = !later_.empty();
  if (!later_.empty()) {
    return replaced_by(later_);
  }
  return ok();
}

}  // namespace tenon::archive

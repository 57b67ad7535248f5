#include "losses.h"

#include "tenon/base/log.h"

#include <algorithm>

namespace tenon::archive {
namespace {

bool lists_object(const Catalog& catalog, const Object& object) {
  return std::ranges::any_of(catalog.topics, [&](const auto& named) {
    return std::ranges::any_of(named.second.objects,
                               [&](const ObjectPtr& one) { return one->name == object.name; });
  });
}

}  // namespace

/// An object is also missing while the volume is not mounted, and for a node that does not know yet
/// that it was merged into another.
Result<> Losses::check_that_it_counts(const Object& object) const {
  const Error outdated{Errc::kNotReady,
                       object.name + " is gone, and this broker's catalog is out of date"};
  const ArchiveState known = markers_.known();
  if (!known.catalog || !known.current() || !lists_object(*known.catalog, object)) {
    return outdated;
  }
  TENON_TRY(const auto files, context_.bucket.list(known.catalog->self.root() + "catalog/"));
  if (files.empty()) {
    return Error{Errc::kNotReady, "the archive is not at " + context_.options.bucket.location};
  }
  CatalogName newest = known.catalog->self;
  for (const ListedObject& file : files) {
    if ((known.lead == 0 || context_.counters.left_behind) && is_catalog_name(file.name) &&
        file.name > newest.name) {
      newest = {file.name, file.bytes};
    }
  }
  if (newest != known.catalog->self) {
    TENON_TRY(const Catalog catalog, read_catalog(context_.bucket, newest));
    if (!lists_object(catalog, object)) {
      return outdated;
    }
  }
  return ok();
}

Result<Loaded> Losses::load(const Object& object,
                            const Part& part,
                            std::uint64_t messages,
                            const Cache::Load& load) {
  Result<Loaded> loaded = load();
  if (loaded || !is_loss(loaded.error())) {
    return loaded;
  }
  if (!context_.options.skip_damaged) {
    loaded.error().detail +=
        "; check that the archive is mounted; if the object is lost, copy it back, or restart with "
        "the "
        "option skip_damaged";
    return loaded;
  }
  TENON_TRY(check_that_it_counts(object));
  loaded = load();  // the volume may have come back just now
  if (loaded || !is_loss(loaded.error())) {
    return loaded;
  }
  if (const std::scoped_lock lock(mutex_); reported_.emplace(object.name, part.at).second) {
    context_.counters.skipped_messages += messages;
    log_error("archive",
              "readers skip what is lost of an object: {} messages={}",
              loaded.error().detail,
              messages);
  }
  return Loaded{.lost = true};
}

}  // namespace tenon::archive

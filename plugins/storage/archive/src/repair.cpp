#include "repair.h"

#include "output.h"
#include "ownership.h"

#include "tenon/base/log.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_map>

namespace tenon::archive {
namespace {

constexpr std::int64_t kInspectMinMs = 1000;
constexpr std::int64_t kInspectTroubledMs = 5000;
constexpr std::int64_t kInspectMaxMs = 60'000;
constexpr std::chrono::seconds kRepairSafeTimeout{2};

using ObjectSizes = std::unordered_map<std::string_view, std::uint64_t>;

ObjectSizes sizes_in(std::span<const ListedObject> listed) {
  ObjectSizes sizes;
  for (const ListedObject& object : listed) {
    sizes.emplace(object.name, object.bytes);
  }
  return sizes;
}

bool is_listed(const ObjectSizes& sizes, std::string_view name, std::uint64_t bytes) {
  const auto found = sizes.find(name);
  return found != sizes.end() && found->second == bytes;
}

bool lists_lost_file(std::span<const ListedObject> listed) {
  return std::ranges::any_of(listed, [](const auto& one) { return one.name.ends_with(kLostFile); });
}

/// Another try would end the same way.
bool is_lasting(const Error& error) {
  return error.code == Errc::kNotFound || error.code == Errc::kCorrupt ||
         error.code == Errc::kIncompatible;
}

std::uint64_t sequence_behind(const CatalogName& last) {
  return std::max(last.sequence(), last.generation * kGenerationCatalogs) + 1;
}

Result<> check_owns(const Context& context,
                    const CatalogName& last,
                    std::span<const ListedObject> catalogs) {
  return Ownership(context).confirm({.sequence = sequence_behind(last)}, catalogs);
}

bool lacks_objects(const Catalog& catalog, const ObjectSizes& sizes) {
  return std::ranges::any_of(catalog.topics, [&](const auto& named) {
    return std::ranges::any_of(named.second.objects, [&](const ObjectPtr& object) {
      return !is_listed(sizes, object->name, object->stored_bytes());
    });
  });
}

/// @return those objects of `own` whose messages `later` has merged or compacted, and not let expire
std::vector<ObjectPtr> merged_since(const Catalog& own, const Catalog& later) {
  const std::set<std::string> live = later.live_names();
  std::vector<ObjectPtr> merged;
  for (const auto& [name, topic] : own.topics) {
    const ArchivedTopic* theirs = later.find(name);
    if (theirs == nullptr || theirs->since_phys != topic.since_phys) {
      continue;
    }
    std::uint64_t first_phys = topic.policy.compacted ? 0 : UINT64_MAX;
    for (const ObjectPtr& object : theirs->objects) {
      first_phys = std::min(first_phys, object->first_phys);
    }
    std::ranges::copy_if(topic.objects, std::back_inserter(merged), [&](const ObjectPtr& object) {
      return object->end_phys > first_phys && !live.contains(object->name);
    });
  }
  return merged;
}

CatalogName newest_catalog(CatalogName newest, std::span<const ListedObject> catalogs) {
  for (const ListedObject& file : catalogs) {
    if (is_catalog_name(file.name) && CatalogName{file.name}.sequence() > newest.sequence()) {
      newest = {file.name, file.bytes};
    }
  }
  return newest;
}

/// Takes out the objects that are gone, and sets their queues back to what the log has. Offsets ascend
/// from object to object, so later ones make way if the log has all of them.
/// @return about how many messages neither has
std::uint64_t rewind(const LocalLog& local,
                     const std::string& name,
                     ArchivedTopic& topic,
                     const ObjectSizes& sizes) {
  const std::uint64_t log_min = local.log_bounds().min_phys;
  std::vector<ObjectPtr> kept;
  std::map<std::uint32_t, std::int64_t> kept_ends;
  std::set<std::uint32_t> rewound;
  std::uint64_t lost = 0;
  bool uploads_again = false;
  for (const ObjectPtr& object : topic.objects) {
    const bool present = is_listed(sizes, object->name, object->stored_bytes());
    if (present && !(uploads_again && object->first_phys >= log_min)) {
      kept.push_back(object);
      for (const Span& span : object->spans) {
        kept_ends[span.queue_id] = span.end;
      }
      continue;
    }
    uploads_again = uploads_again || object->end_phys > log_min;
    std::int64_t offsets = 0;
    for (const Span& span : object->spans) {
      const std::int64_t first = local.bounds(local.find_queue(name, span.queue_id)).min_offset;
      offsets += std::clamp(first, span.first, span.end) - span.first;
      rewound.insert(span.queue_id);
    }
    lost += std::min<std::uint64_t>(static_cast<std::uint64_t>(offsets), object->messages);
  }
  for (const std::uint32_t id : rewound) {
    if (const tenon_queue queue = local.find_queue(name, id); queue != 0) {
      std::int64_t& next = topic.queues[id].next;
      next = std::max(kept_ends[id], std::min(next, local.bounds(queue).min_offset));
    }
  }
  if (!rewound.empty()) {
    topic.objects = std::move(kept);
    topic.compaction = {};
  }
  return lost;
}

}  // namespace

bool Repair::may_write(const ArchiveState& known) {
  return known.lead != 0 && known.last && !known.last->catalog.rehearsal && markers_.is_last(known);
}

Result<> Repair::inspect(bool troubled) {
  const std::int64_t now_ms = context_.steady_ms();
  const std::int64_t pause_ms = std::clamp(context_.options.upload_every_ms,
                                           kInspectMinMs,
                                           troubled ? kInspectTroubledMs : kInspectMaxMs);
  const ArchiveState known = markers_.known();
  if (known.lead == 0 || !known.catalog || known.catalog->topics.empty()) {
    topics_.doubt_catalog(false);
    context_.counters.left_behind = false;
    listed_ms_.reset();
    return ok();
  }
  if ((listed_ms_ && now_ms - *listed_ms_ < pause_ms) || !may_write(known) || !known.current()) {
    return ok();
  }
  listed_ms_ = now_ms;
  auto checked = without_exceptions([&] { return check_catalog(known); });
  if (!checked) {
    listed_ms_.reset();
  }
  return checked;
}

Result<> Repair::check_catalog(const ArchiveState& known) {
  const Catalog& catalog = *known.catalog;
  const std::string root = catalog.self.root();
  TENON_TRY(const auto catalogs, context_.bucket.list(root + "catalog/"));
  if (catalogs.empty()) {
    return archive_is_missing(context_, root);
  }
  TENON_TRY(check_owns(context_, catalog.self, catalogs));
  TENON_TRY(const bool behind, is_left_behind(catalog, catalogs));
  context_.counters.left_behind = behind;
  if (behind) {
    end_writer_();
    topics_.doubt_catalog(true);
    return Error{
        Errc::kConflict,
        fmt::format("this log is too far behind the archive, where a former master has merged "
                    "objects since; let that master lead again or run tenon archive restore, or to "
                    "go on with what this log has of them, create an empty {}{} at {}",
                    root,
                    kLostFile,
                    context_.options.bucket.location)};
  }
  TENON_TRY(const std::string damage, find_damage(catalog, catalogs));
  if (!lists_lost_file(catalogs)) {
    topics_.doubt_catalog(false);
    if (damage.empty()) {
      return ok();
    }
    log_error("archive", "the catalog is damaged, and is written again: {}", damage);
    return replace(known, catalog, false);
  }
  topics_.doubt_catalog(true);
  TENON_TRY(const auto all, context_.bucket.list(root));
  if (!damage.empty() || lacks_objects(catalog, sizes_in(all))) {
    return replace_lost(known, catalog, all);
  }
  if (known.safe != known.catalog) {
    listed_ms_.reset();
    return ok();
  }
  topics_.doubt_catalog(false);
  return context_.bucket.remove(root + std::string(kLostFile));
}

Result<bool> Repair::is_left_behind(const Catalog& catalog, Listing catalogs) {
  const CatalogName newest = newest_catalog(catalog.self, catalogs);
  if (newest == catalog.self || lists_lost_file(catalogs)) {
    return false;
  }
  const auto later = read_catalog(context_.bucket, newest);
  if (!later) {
    return is_lasting(later.error()) ? Result<bool>(context_.counters.left_behind.load())
                                     : later.error();
  }
  const std::vector<ObjectPtr> merged = merged_since(catalog, later.value());
  if (merged.empty()) {
    return false;
  }
  TENON_TRY(const auto objects, context_.bucket.list(catalog.self.root() + "topics/"));
  return !std::ranges::all_of(merged, [sizes = sizes_in(objects)](const ObjectPtr& object) {
    return sizes.contains(object->name);
  });
}

/// The listing shows a file that is gone or cut short; the rest takes a download.
Result<std::string> Repair::find_damage(const Catalog& catalog, Listing catalogs) {
  const ObjectSizes sizes = sizes_in(catalogs);
  const std::int64_t now_ms = context_.steady_ms();
  if (is_listed(sizes, catalog.self.name, catalog.self.bytes) &&
      (catalog.base.name.empty() || is_listed(sizes, catalog.base.name, catalog.base.bytes)) &&
      read_ms_ && now_ms - *read_ms_ < context_.options.upload_every_ms) {
    return std::string();
  }
  read_ms_.reset();
  const auto read = read_catalog(context_.bucket, catalog.self);
  if (read) {
    read_ms_ = now_ms;
    return std::string();
  }
  if (!is_lasting(read.error())) {
    return read.error();
  }
  return read.error().detail;
}

Result<> Repair::without_catalog(Error cause) {
  const ArchiveState known = markers_.known();
  if (!known.last || !is_lasting(cause)) {
    return cause;
  }
  const CatalogName& last = known.last->catalog;
  cause.detail += fmt::format(
      "; all nodes need this catalog at {}: mount or copy it there, delete the archived topics, or "
      "if it is lost, create an empty {}{} there on the master",
      context_.options.bucket.location,
      last.root(),
      kLostFile);
  if (!may_write(known)) {
    return cause;
  }
  auto catalogs = context_.bucket.list(last.root() + "catalog/");
  if (!catalogs || !lists_lost_file(catalogs.value())) {
    if (catalogs && newest_catalog(last, catalogs.value()) != last) {
      cause.detail += "; the archive has a later catalog, from which tenon archive restore goes on";
    }
    return cause;
  }
  TENON_TRY(check_owns(context_, last, catalogs.value()));
  std::ranges::sort(catalogs.value(), std::greater(), &ListedObject::name);
  Catalog older;
  for (const ListedObject& file : catalogs.value()) {
    if (is_catalog_name(file.name) && file.name < last.name && older.self.name.empty()) {
      auto read = read_catalog(context_.bucket, {file.name, file.bytes});
      if (read) {
        older = std::move(read.value());
      } else if (!is_lasting(read.error())) {
        return read.error();
      }
    }
  }
  // The log may not have the deletions since then any more.
  std::erase_if(older.topics,
                [&](const auto& one) { return !context_.broker.has_topic(one.first); });
  log_error("archive",
            "the catalog is declared lost, and with it the messages that only it names and the log "
            "lacks name={} going_on_from={}",
            last.name,
            older.self.name.empty() ? "nothing" : older.self.name);
  TENON_TRY(const auto all, context_.bucket.list(last.root()));
  return replace_lost(known, std::move(older), all);
}

/// @param all  one listing, so that `.lost` vouches for what it lacks
Result<> Repair::replace_lost(const ArchiveState& known, Catalog next, Listing all) {
  if (!lists_lost_file(all)) {
    return archive_is_missing(context_, known.last->catalog.root());
  }
  const ObjectSizes sizes = sizes_in(all);
  next.retired.merge(next.live_names());
  std::map<std::string, std::uint64_t> losses;
  for (auto& [name, topic] : next.topics) {
    const std::size_t objects = topic.objects.size();
    if (const std::uint64_t lost = rewind(context_.local, name, topic, sizes);
        topic.objects.size() < objects) {
      losses[name] = lost;
    }
  }
  std::erase_if(next.retired, [&](const std::string& name) { return !sizes.contains(name); });
  TENON_TRY(replace(known, std::move(next), true));
  for (const auto& [name, lost] : losses) {
    context_.counters.skipped_messages += lost;
    log_error("archive",
              "objects are declared lost; what the log has of them is uploaded again topic={} "
              "lost_messages={}",
              name,
              lost);
  }
  return ok();
}

/// Publishes a whole catalog in place of the last marker's. The next writer goes on from it.
Result<> Repair::replace(const ArchiveState& known, Catalog next, bool declared_lost) {
  end_writer_();
  const CatalogName& last = known.last->catalog;
  next.retired.insert({last.name, next.base.name});
  next.retired.erase("");
  next.self = next.base = {};
  for (const std::string& name : next.live_names()) {
    next.retired.erase(name);
  }
  next.sequence = sequence_behind(last);
  next.written_ms = context_.host.wall_ms();
  next.trusted_ms = topics_.trusted_ms();
  next.log_end = context_.local.log_bounds().dispatched;
  next.segment_bytes = context_.local.info().segment_bytes;
  next.cluster = context_.broker.text("broker.cluster");
  next.broker = context_.broker.text("broker.name");
  Output output(context_, markers_, known.lead, last.root());
  if (declared_lost) {
    output.accept_lost_archive();
  }
  TENON_TRY(next.self, output.put_catalog(next.sequence, encode_catalog(next, nullptr)));
  TENON_TRY(markers_.load(next.self, true));
  TENON_TRY(const std::uint64_t end, markers_.append(known.lead, next));
  ++context_.counters.replaced_catalogs;
  log_info("archive", "the catalog is replaced name={}", next.self.name);
  listed_ms_.reset();
  std::ignore = context_.broker.log().wait_safe(end, kRepairSafeTimeout);
  TENON_TRY(markers_.follow(true));
  topics_.refresh();
  return ok();
}

}  // namespace tenon::archive

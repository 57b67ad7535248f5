#include "markers.h"

#include "policy.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"
#include "tenon/base/file.h"
#include "tenon/base/log.h"
#include "tenon/feature/put.h"
#include "tenon/plugin/deletion_record.hpp"

#include <algorithm>

namespace tenon::archive {
namespace {

constexpr std::uint64_t kNotesMaxBytes = 30'000;

std::optional<Marker> read_marker(const LocalLog& local, tenon_queue queue, std::int64_t offset) {
  record::QueueSlice slice;
  record::Records records(local);
  if (!record::read_entries(local, queue, offset, slice) || slice.n == 0) {
    return std::nullopt;
  }
  const tenon_extent extent{slice.entries[0].phys, slice.entries[0].bytes, 0};
  const auto message = records.fetch({&extent, 1}) ? records.record(0) : std::nullopt;
  const auto name = message ? parse_marker(as_text(message->body)) : std::nullopt;
  if (!name) {
    return std::nullopt;
  }
  return Marker{
      *name, extent.phys, extent.phys + extent.bytes, parse_marker_notes(message->properties)};
}

/// A broker group writes them once all its members can, and those know the notes of markers too.
bool has_deletion_records(const LocalLog& local) {
  const auto has_records = [&](std::uint32_t id) {
    return local.bounds(local.find_queue(plugin::kDeletionsTopic, id)).max_offset > 0;
  };
  return has_records(plugin::kDeletionsQueue) || has_records(plugin::kEarlierDeletionsQueue);
}

}  // namespace

DeletedTopics deleted_topics(const LocalLog& local) {
  DeletedTopics deleted;
  const auto put = [](void* ctx, tenon_str topic, std::uint32_t, std::int64_t phys) noexcept {
    if (const std::string_view name = plugin::text(topic); !name.starts_with("%LMQ%")) {
      static_cast<DeletedTopics*>(ctx)->emplace(name, static_cast<std::uint64_t>(phys));
    }
  };
  const tenon_queue_sink sink{sizeof sink, 0, &deleted, put};
  local.call(local.api.list_dropped, &sink);
  return deleted;
}

Markers::Markers(const Context& context)
    : context_(context),
      copies_(context.broker.store_root() / "plugins" / "tenon.archive" / "catalog") {}

ArchiveState Markers::known() const {
  std::unique_lock lock(mutex_);
  ArchiveState now = read_;
  const std::uint64_t cuts = cuts_;
  lock.unlock();
  now.lead = lead_.load();
  const tenon_queue queue = context_.local.find_queue(kMarkerTopic, 0);
  if (const std::int64_t count = context_.local.bounds(queue).max_offset; count > 0) {
    now.last = read_marker(context_.local, queue, count - 1);
    now.lost = !now.last;
  }
  if (!now.last || (now.safe_marker && now.safe_marker->phys >= now.last->phys) ||
      context_.broker.log().state().safe_end < now.last->end) {
    return now;
  }
  lock.lock();
  if (cuts == cuts_ && (!read_.safe_marker || read_.safe_marker->phys < now.last->phys)) {
    read_.safe_marker = now.last;
    // The marker may expire before this node has read its catalog, which ends all before it.
    if (now.last->notes.empty && read_phys_ < now.last->phys) {
      read_.catalog = read_.safe = nullptr;
    }
  }
  now.catalog = read_.catalog;
  now.safe = read_.safe;
  now.safe_marker = read_.safe_marker;
  return now;
}

std::filesystem::path Markers::copy_path(const CatalogName& name) const {
  return copies_ / std::filesystem::path(name.name).filename();
}

/// A failure is no error: a full disk gets room only if the catalog counts without its copy.
void Markers::keep_copy(const CatalogName& name, std::string_view content) const {
  if (const auto kept = replace_file(copy_path(name), content, {.make_directory = true}); !kept) {
    log_warn("archive", "the next start has to download the catalog: {}", kept.error().detail);
  }
}

Result<Catalog> Markers::load(const CatalogName& name, bool may_download) const {
  auto catalog = read_catalog(
      [&](const CatalogName& file) {
        auto content = read_whole_file(copy_path(file));
        if (!content && may_download) {
          content = context_.bucket.get(file.name, 0, file.bytes);
          if (content) {
            keep_copy(file, content.value());
          }
        }
        return content;
      },
      name);
  if (!catalog &&
      (catalog.error().code == Errc::kCorrupt || catalog.error().code == Errc::kIncompatible)) {
    remove_other_copies({});  // the bucket's may be sound
  }
  return catalog;
}

void Markers::remove_other_copies(const Catalog& catalog) const {
  std::error_code error;
  for (std::filesystem::directory_iterator it(copies_, error); !error && it != end(it);
       it.increment(error)) {
    if (it->path() != copy_path(catalog.self) && it->path() != copy_path(catalog.base)) {
      std::filesystem::remove(it->path(), error);
    }
  }
}

Result<> Markers::follow(bool may_download) {
  std::unique_lock lock(mutex_);
  const std::uint64_t cuts = cuts_;
  lock.unlock();
  ArchiveState now = known();
  if (!now.last) {
    return ok();
  }
  if (now.last->end > context_.local.log_bounds().durable) {
    context_.local.call(context_.local.api.request_flush, now.last->end);
  }
  if (!now.current()) {
    TENON_TRY(Catalog catalog, load(now.last->catalog, may_download));
    remove_other_copies(catalog);
    now.catalog = std::make_shared<const Catalog>(std::move(catalog));
  }
  const bool safe = context_.broker.log().state().safe_end >= now.last->end;
  lock.lock();
  if (cuts == cuts_) {
    read_.catalog = now.catalog;
    read_phys_ = now.last->phys;
    if (safe) {
      read_.safe = now.catalog;
    }
  }
  return ok();
}

void Markers::cut(std::uint64_t phys) {
  const std::scoped_lock lock(mutex_);
  ++cuts_;
  if (phys <= read_phys_) {
    read_ = {};
  }
  read_.safe_marker.reset();
}

bool Markers::is_last(const ArchiveState& known) {
  const std::scoped_lock lock(append_mutex_);
  return !appended_ || appended_->phys < context_.local.log_bounds().min_phys ||
         (known.last && known.last->catalog == appended_->catalog);
}

void Markers::lead(std::uint64_t tenure, std::uint64_t log_end) {
  led_from_ = log_end;
  const std::scoped_lock lock(append_mutex_);
  context_.broker.log().lead(tenure);
  appended_ = known().last;
  lead_ = ++leads_;
}

void Markers::resign() {
  const std::scoped_lock lock(append_mutex_);
  lead_ = 0;
  appended_.reset();
}

MarkerNotes Markers::notes_for(const Catalog* catalog) const {
  const LocalLog& local = context_.local;
  const MarkerNotes before = appended_ ? appended_->notes : MarkerNotes{};
  MarkerNotes notes{catalog == nullptr ? before.empty : catalog->topics.empty()};
  if (catalog == nullptr) {
    notes.unread = before.unread;
  } else {
    for (const auto& [name, entry] : catalog->topics) {
      if (!is_archived(context_, entry.policy)) {
        notes.add_unread(name);
      }
    }
  }
  if (notes.empty || !has_deletion_records(local)) {
    return notes;
  }
  notes.checked_phys = local.log_bounds().dispatched;
  notes.deleted = before.deleted;
  DeletedTopics since = deleted_topics(local);
  if (catalog == nullptr) {
    std::erase_if(since, [&](const auto& one) { return one.second < before.checked_phys; });
  } else {
    const auto ends_nothing = [&](const auto& one) {
      const ArchivedTopic* entry = catalog->find(one.first);
      return entry == nullptr || entry->since_phys >= one.second;
    };
    std::erase_if(notes.deleted, ends_nothing);
    std::erase_if(since, ends_nothing);
  }
  notes.add(since, std::min(kNotesMaxBytes, local.info().segment_bytes / 8));
  return notes;
}

Result<std::uint64_t> Markers::append_locked(CatalogName name, const Catalog* catalog) {
  TENON_CHECK(lead_ != 0, "a replica appends a marker");
  MarkerNotes notes = notes_for(catalog);
  const std::string body = name.marker();
  const std::string properties = notes.properties();
  proto::MessageRecord message;
  message.topic = kMarkerTopic;
  message.born_ms = context_.host.wall_ms();
  message.born_host = message.store_host = context_.broker.store_host();
  message.body = as_bytes(body);
  message.properties = properties;
  tenon_record marker = feature::to_record(kMarkerTopic, 0, message);
  // It lets segments and objects go, so a full disk takes it.
  marker.flags |= TENON_RECORD_DELETIONS;
  tenon_append_result stored{};
  context_.broker.log().append({&marker, 1}, {&stored, 1});
  if (stored.status < 0) {
    const auto code = static_cast<Errc>(stored.status);
    return Error{code, "the log does not take the catalog's name: " + std::string(to_string(code))};
  }
  appended_ = Marker{std::move(name), stored.phys, stored.phys + stored.bytes, std::move(notes)};
  return appended_->end;
}

Result<std::uint64_t> Markers::append(std::uint64_t lead, const Catalog& catalog) {
  const std::scoped_lock lock(append_mutex_);
  if (!leads(lead)) {
    return Error{Errc::kNotLeader, "this broker is not the master any more"};
  }
  {
    const std::scoped_lock reading(mutex_);
    read_.published = catalog.self;
  }
  return append_locked(catalog.self, &catalog);
}

void Markers::repeat() {
  const std::scoped_lock lock(append_mutex_);
  const LocalLog& local = context_.local;
  if (!appended_) {
    return;
  }
  const bool lacks_notes =
      !appended_->notes.empty && appended_->notes.checked_phys == 0 && has_deletion_records(local);
  if (!lacks_notes &&
      local.segment_of(appended_->phys) >= local.segment_of(local.log_bounds().end)) {
    return;
  }
  if (const ArchiveState now = known(); now.in_use()) {
    const bool is_read = now.catalog && now.catalog->self == appended_->catalog;
    if (const auto end = append_locked(appended_->catalog, is_read ? now.catalog.get() : nullptr);
        !end) {
      log_debug("archive", "the marker is repeated later: {}", end.error().detail);
    }
  }
}

}  // namespace tenon::archive

#include "markers.h"

#include "tenon/base/endian.h"
#include "tenon/base/file.h"
#include "tenon/base/log.h"
#include "tenon/feature/put.h"

namespace tenon::archive {
namespace {

std::optional<Marker> read_marker(const LocalLog& local, tenon_queue queue, std::int64_t offset) {
  record::QueueSlice slice;
  record::Records records(local);
  if (!record::read_entries(local, queue, offset, slice) || slice.n == 0) {
    return std::nullopt;
  }
  const tenon_extent extent{slice.entries[0].phys, slice.entries[0].bytes, 0};
  const auto message = records.fetch({&extent, 1}) ? records.record(0) : std::nullopt;
  const auto name = message ? parse_marker(as_text(message->body)) : std::nullopt;
  return name ? std::optional(Marker{*name, extent.phys, extent.phys + extent.bytes})
              : std::nullopt;
}

}  // namespace

Markers::Markers(const Context& context)
    : context_(context),
      copies_(context.broker.store_root() / "plugins" / "tenon.archive" / "catalog") {}

ArchiveState Markers::known() const {
  std::unique_lock lock(mutex_);
  ArchiveState now = read_;
  lock.unlock();
  now.lead = lead_.load();
  const tenon_queue queue = context_.local.find_queue(kMarkerTopic, 0);
  if (const std::int64_t count = context_.local.bounds(queue).max_offset; count > 0) {
    now.last = read_marker(context_.local, queue, count - 1);
    now.lost = !now.last;
  }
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
      read_.safe_phys = read_phys_;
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

Result<std::uint64_t> Markers::append_locked(const CatalogName& catalog) {
  const std::string body = catalog.marker();
  proto::MessageRecord message;
  message.topic = kMarkerTopic;
  message.born_ms = context_.host.wall_ms();
  message.born_host = message.store_host = context_.broker.store_host();
  message.body = as_bytes(body);
  const tenon_append_result stored = feature::put_message(context_.broker.log(), message);
  if (stored.status < 0) {
    const auto code = static_cast<Errc>(stored.status);
    return Error{code, "the log does not take the catalog's name: " + std::string(to_string(code))};
  }
  appended_ = Marker{catalog, stored.phys, stored.phys + stored.bytes};
  return appended_->end;
}

Result<std::uint64_t> Markers::append(std::uint64_t lead, const CatalogName& catalog) {
  const std::scoped_lock lock(append_mutex_);
  if (!leads(lead)) {
    return Error{Errc::kNotLeader, "this broker is not the master any more"};
  }
  return append_locked(catalog);
}

void Markers::repeat() {
  const std::scoped_lock lock(append_mutex_);
  const LocalLog& local = context_.local;
  if (appended_ && local.segment_of(appended_->phys) < local.segment_of(local.log_bounds().end) &&
      known().in_use()) {
    if (const auto end = append_locked(appended_->catalog); !end) {
      log_debug("archive", "the marker is repeated later: {}", end.error().detail);
    }
  }
}

}  // namespace tenon::archive

// Writing the manifest, and withdrawing it before the log loses what it describes.
#include "store.h"

#include <algorithm>

namespace tenon::store_file {

/// Tells this log from another one of the same length. Nothing if the log lacks these bytes.
std::optional<std::uint32_t> Store::log_crc_before(std::uint64_t position) {
  const FilePin file = position > 0 ? log_.files().pin(position - 1) : FilePin{};
  if (!file) {
    return std::nullopt;
  }
  const std::uint64_t from = store_format::log_crc_begin(position, log_.file_bytes());
  const auto crc = crc_of_file(file->path(), from - file->base(), position - file->base(), 0);
  return crc ? std::optional(crc.value()) : std::nullopt;
}

/// The queues as they are at one position of the log. Nothing while they hold more than is dispatched,
/// as after a start under a visible limit. The caller has a Visit.
std::optional<Store::ManifestDraft> Store::draft_manifest() {
  ManifestDraft draft{.manifest = blank_manifest_};
  const DispatchRole role(*this);
  draft.withdrawals = manifest_withdrawals_.load();
  if (queues_are_short_.load()) {
    return draft;
  }
  draft.manifest.position = dispatched_.load();
  draft.manifest.origins = origins_.read([](const auto& origins) { return origins.encode(); });
  for (ConsumeQueue* queue : queues_.all()) {
    if (queue->max_phys() > draft.manifest.position) {
      return std::nullopt;
    }
    if (queue->max_phys() > 0) {  // where an empty one goes on is among the origins
      draft.manifest.queues.push_back({.topic = queue->topic(),
                                       .id = queue->id(),
                                       .begin = queue->position_of(queue->first_unit()),
                                       .min_phys = queue->min_phys(),
                                       .max_phys = queue->max_phys(),
                                       .next_offset = queue->max_offset()});
      draft.sources.push_back(
          {queue, queue->extent(), queue->ext() != nullptr ? queue->ext()->extent() : Unflushed{}});
    }
  }
  return draft;
}

Result<> Store::write_manifest(ManifestDraft draft) {
  Manifest& manifest = draft.manifest;
  for (std::size_t i = 0; i < draft.sources.size(); ++i) {
    const ManifestDraft::Source& source = draft.sources[i];
    TENON_TRY(manifest.queues[i].entries,
              source.queue->sums().follow(source.queue->files(), source.entries));
    if (ConsumeQueueExt* ext = source.queue->ext()) {
      TENON_TRY(manifest.queues[i].extension, ext->sums().follow(ext->files(), source.extension));
    }
    if (is_active()) {
      flush_log_round(host_.mono_ns());  // no send waits for all queues
    }
  }
  std::uint64_t index_synced = TENON_NO_LIMIT;
  if (is_active()) {
    const std::scoped_lock lock(checkpoint_mutex_);
    index_synced = std::min(checkpoint_.index_done, manifest.position);
  }
  TENON_TRY(manifest.index, index_.describe(index_synced));
  manifest.log_crc = log_crc_before(manifest.position).value_or(0);
  const std::string bytes = encode_manifest(manifest);

  const std::scoped_lock lock(manifest_mutex_);
  const std::size_t hash = std::hash<std::string>{}(bytes);
  if (draft.withdrawals == manifest_withdrawals_.load() && hash != manifest_hash_) {
    TENON_TRY(replace_durably(store_format::manifest_path(options_.root), bytes));
    manifest_hash_ = hash;
  }
  return ok();
}

/// Once the log and the queues of the draft are on the disk. A failure leaves an older manifest.
void Store::save_manifest(std::optional<ManifestDraft> draft) {
  if (!draft || failed_.load() != TENON_OK) {
    return;
  }
  if (const auto written = write_manifest(std::move(*draft)); !written) {
    host_.log(LogLevel::kWarn,
              "the manifest cannot be written, so the next start reads more of the log: {}",
              written.error().detail);
  }
}

/// Also voids the drafts that were made before. Dispatch role.
Result<> Store::withdraw_manifest() {
  const std::scoped_lock lock(manifest_mutex_);
  ++manifest_withdrawals_;
  manifest_hash_ = 0;
  opened_manifest_position_ = 0;
  manifest_is_due_ = true;
  return remove_durably(store_format::manifest_path(options_.root));
}

}  // namespace tenon::store_file

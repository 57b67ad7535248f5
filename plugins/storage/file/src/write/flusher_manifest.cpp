// What the manifest says.
#include "base/turn.h"
#include "write/flusher.h"

#include <algorithm>

namespace tenon::store_file {

/// The queues as they are at one position of the log. Nothing while they hold more than is dispatched,
/// as after a start under a visible limit. The caller has a Visit.
std::optional<Flusher::ManifestDraft> Flusher::draft_manifest() {
  // Dispatch waits while the role is held, so the memory is ready before and the names are added later.
  ManifestDraft draft;
  std::vector<ManifestQueue> listed(queues_.size());
  draft.sources.resize(listed.size());
  listed.clear();
  draft.sources.clear();
  const DispatchRole::Holder role(dispatcher_.role());
  draft.manifest = manifest_.blank();
  draft.manifest.queues = std::move(listed);
  draft.withdrawals = manifest_.withdrawals();
  if (manifest_.queues_are_short()) {
    return draft;
  }
  draft.manifest.position = dispatcher_.dispatched();
  draft.manifest.origins = origins_.read([](const auto& origins) { return origins.encode(); });
  for (ConsumeQueue* queue : queues_.all()) {
    if (queue->max_phys() > draft.manifest.position) {
      return std::nullopt;
    }
    if (queue->max_phys() > 0) {  // where an empty one goes on is among the origins
      draft.manifest.queues.push_back({.id = queue->id(),
                                       .begin = queue->position_of(queue->first_unit()),
                                       .min_phys = queue->min_phys(),
                                       .max_phys = queue->max_phys(),
                                       .next_offset = queue->max_offset()});
      draft.sources.push_back({queue,
                               queue->files().extent(),
                               queue->ext() != nullptr ? queue->ext()->extent() : Extent{}});
    }
  }
  return draft;
}

Result<> Flusher::write_manifest(ManifestDraft draft) {
  Manifest& manifest = draft.manifest;
  TENON_CHECK(draft.sources.size() == manifest.queues.size(), "each queue has its source");
  Turn turn;
  for (std::size_t i = 0; i < draft.sources.size(); ++i) {
    const ManifestDraft::Source& source = draft.sources[i];
    manifest.queues[i].topic = source.queue->topic();
    TENON_TRY(manifest.queues[i].entries,
              source.queue->sums().follow(source.queue->files(), source.entries));
    if (ConsumeQueueExt* ext = source.queue->ext()) {
      TENON_TRY(manifest.queues[i].extension, ext->sums().follow(ext->files(), source.extension));
    }
    turn.end_if_long();
  }
  std::uint64_t index_synced = TENON_NO_LIMIT;
  if (status_.is_active()) {
    index_synced = std::min(checkpoint_.get().index_done, manifest.position);
  }
  TENON_TRY(manifest.index, index_.describe(index_synced));
  manifest.log_crc = log_crc_before(log_, manifest.position).value_or(0);
  return manifest_.write(manifest, draft.withdrawals);
}

/// Once the log and the queues of the draft are on the disk. A failure leaves an older manifest.
void Flusher::save_manifest(std::optional<ManifestDraft> draft) {
  if (!draft || status_.failure() != TENON_OK) {
    return;
  }
  if (const auto written = write_manifest(std::move(*draft)); !written) {
    host_.log(LogLevel::kWarn,
              "the manifest cannot be written, so the next start reads more of the log: {}",
              written.error().detail);
  }
}

}  // namespace tenon::store_file

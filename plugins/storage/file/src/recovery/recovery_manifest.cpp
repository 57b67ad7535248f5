// Recovery holds each queue against the manifest. One that agrees needs the log only from the manifest's
// position on; any other is cut back to what is sound, and rebuilt.
#include "recovery/recovery.h"
#include "recovery/rewrite.h"

#include <algorithm>
#include <fstream>
#include <sstream>

namespace tenon::store_file {

/// Changes no file.
void Recovery::read_manifest(const Checkpoint& checkpoint) {
  const std::ifstream in(store_format::manifest_path(options_.root), std::ios::binary);
  if (!checkpoint.checksums && checkpoint.physic_ms != 0) {
    return;  // RocketMQ or Tenon 1.0 has run since, and they delete topics without a record
  }
  if ((!in || !checkpoint.checksums) && checkpoint.physic_ms == 0) {
    opening_.proven = 0;  // nobody vouches for the queues
  }
  if (!in) {
    return;
  }
  std::ostringstream bytes;
  bytes << in.rdbuf();
  if (auto parsed = store_format::parse_manifest(bytes.view())) {
    (checkpoint.checksums ? proof_.manifest : proof_.outdated) = std::move(parsed).value();
  } else if (checkpoint.checksums) {
    distrust_manifest(parsed.error().detail);
  }
}

void Recovery::distrust_manifest(std::string_view why) {
  host_.log(LogLevel::kWarn,
            "{} is not used, and the queues are compared with the whole log: {}",
            store_format::manifest_path(options_.root),
            why);
  proof_.manifest.reset();
  opening_.proven = 0;
}

bool Recovery::fits_log(const Manifest& manifest) {
  return manifest.position <= opening_.log_min ||
         log_crc_before(log_, manifest.position) == manifest.log_crc;
}

void Recovery::restore_origins(const Manifest& manifest) {
  if (const auto copy = store_format::parse_origins(manifest.origins)) {
    copy.value().origins.for_each([&](std::string_view topic, std::uint32_t id, QueueOrigin kept) {
      const auto known = origins_.find(topic, id);
      const bool matters = kept.phys <= manifest.position &&
                           (kept.phys > opening_.log_min || kept.offset > 0 ||
                            copy.value().origins.is_exception(topic, opening_.log_min));
      if (matters && (!known || known->phys < kept.phys)) {
        origins_.add(topic, id, kept);
      }
    });
  }
}

/// Once the log's files and the origins are open, and before the queues are.
void Recovery::open_manifest() {
  if (proof_.outdated && fits_log(*proof_.outdated)) {
    restore_origins(*proof_.outdated);
  } else {
    proof_.outdated.reset();
  }
  if (proof_.manifest && !fits_log(*proof_.manifest)) {
    distrust_manifest(
        fmt::format("the log lacks what it had before position {}", proof_.manifest->position));
  }
  if (!proof_.manifest) {
    opening_.proven = opening_.crashed ? 0 : opening_.proven;
    return;
  }
  const Manifest& manifest = *proof_.manifest;
  opening_.proven = manifest.position;
  restore_origins(manifest);
  // The queues of a large store have gigabytes. Like their older files, they are then left to readers and the scrub.
  std::uint64_t budget = std::max<std::uint64_t>(options_.checkpoint_bytes / 64, 1u << 20);
  for (const ManifestQueue& listed : manifest.queues) {
    if (!origins_.hides(listed.topic, listed.id, listed.max_phys - 1)) {
      const std::uint64_t bytes = std::min(listed.entries.end, kSummedBytes);
      const bool is_read_whole = bytes <= std::max<std::uint64_t>(budget, kPageBytes);
      budget -= is_read_whole ? std::min(budget, bytes) : 0;
      // Until prove_queue() finds its files.
      proof_.queues[{listed.topic, listed.id}] = {&listed, 0, is_read_whole};
    }
  }
}

Opening Recovery::opening_of(const ConsumeQueue& queue) const {
  Opening opening = opening_;
  const auto found = proof_.queues.find({queue.topic(), queue.id()});
  // The other kinds of queue are searched by halves, where one damaged entry hides many sound ones.
  const bool is_plain = queue.type() == QueueType::kSimple && queue.ext() == nullptr;
  if (is_plain && found != proof_.queues.end() && !found->second.is_read_whole) {
    opening.vouched = found->second.listed;
  }
  return opening;
}

/// The position in its files up to which a queue is what the manifest says; 0 if nothing of it can stay.
Result<std::uint64_t> Recovery::sound_end_of(ConsumeQueue& queue, const ManifestQueue& listed) {
  const bool live = listed.max_phys > opening_.log_min;
  // Retention may have taken the first files since, but none with an entry that the log still has.
  if (live && queue.files().first_base() > listed.begin) {
    TENON_TRY(const auto first, queue.unit_at(queue.first_unit()));
    if (!first || first->unit.phys >= opening_.log_min) {
      return std::uint64_t{0};
    }
  }
  if (ConsumeQueueExt* ext = queue.ext(); ext != nullptr && live) {
    TENON_TRY(const std::uint64_t end, first_difference(ext->files(), listed.extension));
    if (end < listed.extension.end) {
      return std::uint64_t{0};
    }
  }
  if (queue.is_vouched_for()) {
    return listed.entries.end;
  }
  TENON_TRY(std::uint64_t end, first_difference(queue.files(), listed.entries));
  end = std::min(end, queue.position_of(queue.end_unit()));
  return end == listed.entries.end || end > queue.files().first_base() ? end : 0;
}

/// Right after the queue's recover(). Thread: several, each with queues of its own.
Result<> Recovery::prove_queue(ConsumeQueue& queue) {
  std::int64_t proven = 0;
  if (const auto found = proof_.queues.find({queue.topic(), queue.id()});
      found != proof_.queues.end()) {
    Proof::Queue& proof = found->second;
    TENON_TRY(const std::uint64_t end, sound_end_of(queue, *proof.listed));
    if (end == 0) {
      queue.begin_anew(0);
      return ok();
    }
    proven = queue.number_at(end);
    if (end < proof.listed->entries.end) {
      TENON_TRY(queue.cut_units(proven));
      TENON_TRY(const std::int64_t ghost, first_ghost(queue));
      TENON_TRY(const std::uint64_t sound_phys, queue.max_phys_before(ghost));
      proof.rebuild_from = std::max<std::uint64_t>(sound_phys, 1) - 1;
      return ok();
    }
    proof.rebuild_from = TENON_NO_LIMIT;
    queue.sums().adopt(proof.listed->entries, queue.files());
  }
  if (!opening_.crashed || queue.end_unit() <= proven) {
    return ok();
  }
  // The log cannot confirm a bit map, and the address of one that a power cut took would be given again.
  if (proof_.manifest && queue.ext() != nullptr && opening_.proven >= opening_.log_min) {
    return queue.cut_units(proven);
  }
  queue.files().unmap();
  TENON_TRY(
      rewrite_files(queue.files(), queue.position_of(proven), queue.position_of(queue.end_unit())));
  return queue.recover(opening_of(queue));  // a page may have been dropped since the first look
}

bool Recovery::is_wanted(std::string_view topic, std::uint32_t queue_id, const Unit& unit) const {
  if (unit.phys >= settled_) [[likely]] {
    return true;
  }
  const auto found = proof_.queues.find({topic, queue_id});
  return found != proof_.queues.end() && unit.phys + unit.bytes > found->second.rebuild_from;
}

std::optional<bool> Recovery::begins_anew(const ConsumeQueue& queue,
                                          const Unit& unit,
                                          bool own) const {
  if (status_.is_replica() && unit.phys >= settled_ && unit.phys + unit.bytes >= once_visible_) {
    return std::nullopt;
  }
  // This store has met the record before, and would have recorded a new beginning. If it has lost
  // that too, the queue differs from the manifest.
  return (!proof_.manifest || is_rebuilt(queue)) && (own || status_.is_replica());
}

/// What the manifest says of a queue that agrees with it; null for any other.
const ManifestQueue* Recovery::proven_part_of(const ConsumeQueue& queue) const {
  const auto found = proof_.queues.find({queue.topic(), queue.id()});
  return found != proof_.queues.end() && found->second.rebuild_from == TENON_NO_LIMIT
             ? found->second.listed
             : nullptr;
}

bool Recovery::is_rebuilt(const ConsumeQueue& queue) const {
  return proof_.queues.contains({queue.topic(), queue.id()}) && proven_part_of(queue) == nullptr;
}

/// Says which queues are rebuilt, and sets rescan_from_ for them.
void Recovery::plan_rebuilds() {
  constexpr std::uint64_t kNamedMax = 20;
  rescan_from_ = TENON_NO_LIMIT;
  std::uint64_t count = 0;
  for (auto& [name, proof] : proof_.queues) {
    if (proof.rebuild_from == TENON_NO_LIMIT) {
      continue;
    }
    // The position comes from the queue's first entry, which may have been damaged even then.
    const std::uint64_t first = proof.listed->min_phys;
    if (const MappedFile* file = log_.files().find(first);
        file != nullptr && sound_record({file->at(first), file->end() - first}, first, false)) {
      proof.rebuild_from = std::max(proof.rebuild_from, first);
    }
    if (proof.listed->max_phys > opening_.log_min) {
      rescan_from_ = std::min(rescan_from_.load(), proof.rebuild_from);
    }
    if (++count <= kNamedMax) {
      host_.log(LogLevel::kWarn,
                "a consume queue is missing or damaged, and is rebuilt from the log; check the "
                "disk queue={}/{} from_phys={}{}",
                name.first,
                name.second,
                proof.rebuild_from,
                count == kNamedMax ? " (no more are named)" : "");
    }
    manifest_.set_due();
  }
  status_.count_rebuilds(count);
}

/// After the scan. An offset is not given again because its record has expired or cannot be read.
Result<> Recovery::restore_next_offset(const ManifestQueue& listed) {
  if (origins_.hides(listed.topic, listed.id, listed.max_phys - 1)) {
    return ok();
  }
  tenon_queue handle = 0;
  ConsumeQueue* queue = queues_.find_or_create(listed.topic, listed.id, handle);
  if (queue == nullptr) {
    return too_many_queues();
  }
  if (queue->max_offset() >= listed.next_offset || queue->max_phys() > listed.max_phys) {
    return ok();
  }
  if (queue->max_phys() > opening_.log_min) {
    return queue->type() == QueueType::kSimple ? queue->pad_to(listed.next_offset) : ok();
  }
  const QueueOrigin before = origins_.find(listed.topic, listed.id).value_or(QueueOrigin{});
  origins_.add(
      listed.topic, listed.id, {std::max(before.phys, opening_.log_min), listed.next_offset});
  return ok();
}

Result<> Recovery::restore_next_offsets(std::uint64_t log_end) {
  for (const auto& [name, proof] : proof_.queues) {
    if (proof.rebuild_from != TENON_NO_LIMIT && proof.listed->max_phys <= log_end) {
      TENON_TRY(restore_next_offset(*proof.listed));
    }
  }
  return ok();
}

/// The log does not say where these end, so an outdated manifest is asked before it is withdrawn.
Result<> Recovery::restore_expired_queues() {
  if (!proof_.outdated) {
    return ok();
  }
  for (const ManifestQueue& listed : proof_.outdated->queues) {
    if (listed.max_phys <= opening_.log_min) {
      TENON_TRY(restore_next_offset(listed));
    }
  }
  keeper_.commit_origins();
  return ok();
}

}  // namespace tenon::store_file

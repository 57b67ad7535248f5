// What a node writes beside its log. Once a second a worker catches up on it, so that heartbeats
// wait for none of these syncs.
#include "codec.h"
#include "driver.h"

#include "tenon/base/check.h"

#include <algorithm>
#include <memory>
#include <utility>

namespace tenon::raft {

namespace {

/// A position at the end of a segment still needs that segment's index file: the next one may not be
/// synced yet.
std::uint64_t last_byte_of(const Position& position) {
  return position.offset - std::min<std::uint64_t>(position.offset, 1);
}

}  // namespace

void Driver::save_state() {
  state_file_.save(state_.encode());
  unsynced_copies_ = true;
}

/// After the entries are synced and before anybody hears of it.
void Driver::write_acknowledged(EntryId synced) {
  acknowledged_ = {synced, index_.start()};
  env_.files.write(Acknowledged::kFile, 0, acknowledged_.encode());
  unsynced_copies_ = true;
}

/// Before entries are given up on purpose, or a crash would make that look like damage.
void Driver::save_acknowledged(EntryId synced) {
  write_acknowledged(synced);
  env_.files.sync(Acknowledged::kFile);
}

void Driver::save_checkpoint(std::string state) {
  checkpoint_bytes_ = state.size();
  changed_bytes_ = 0;
  Checkpoint{applied_, std::move(state)}.save(env_.files);
  checkpoint_ = {applied_, {}, true};
}

/// A start replays the changes since the checkpoint, so retention keeps their segments.
bool Driver::checkpoint_is_due() const {
  if (!checkpoint_) {
    return false;
  }
  const Position& at = checkpoint_->position;
  const std::uint64_t segment_bytes = env_.log.segment_bytes();
  return !checkpoint_->has_copy ||
         last_byte_of(at) / segment_bytes < last_byte_of(applied_) / segment_bytes ||
         applied_.index > at.index + settings_.checkpoint_entries ||
         changed_bytes_ > std::max(settings_.checkpoint_bytes, checkpoint_bytes_);
}

void Driver::save_in_background() {
  retain();
  const bool moved = applied_.index > saved_.position.index;
  const bool due = checkpoint_is_due();
  if (saving_ || !(moved || due || unsynced_copies_)) {
    return;
  }
  auto stored_bytes = std::make_shared<std::optional<std::uint64_t>>();
  const auto work = [this, position = applied_, moved, due, stored_bytes] {
    env_.files.sync(Acknowledged::kFile);
    if (keeps(Rule::kCopyState)) {
      env_.files.sync(kStateCopyFile);
    }
    if (moved) {
      applied_file_.save(AppliedState{position, false}.encode());
    }
    try {
      if (due) {
        const Checkpoint checkpoint{position, env_.broker.export_state().bytes};
        checkpoint.save(env_.files);
        *stored_bytes = checkpoint.state.size();
      }
    } catch (const Failure& failure) {
      if (failure.status() != TENON_FULL) {  // else the old one serves until there is space
        throw;
      }
    }
  };
  const auto done =
      [this, position = applied_, changed = changed_bytes_, resets = resets_, stored_bytes] {
        saving_ = false;
        if (resets != resets_) {
          return;
        }
        saved_.position = position;
        if (*stored_bytes) {
          checkpoint_ = {position, {}, true};
          checkpoint_bytes_ = **stored_bytes;
          TENON_CHECK(changed <= changed_bytes_,
                      "a checkpoint covers changes that were not applied");
          changed_bytes_ -= changed;
        }
      };
  saving_ = true;
  unsynced_copies_ = false;
  env_.workers.offload(Workers::kSave, work, done);
}

/// The storage deletes old segments by its own rules, but not what recovery needs, nor, while there
/// is space, what a follower is reading. One that is absent gets a base when it returns.
void Driver::retain() {
  const Log::Bounds bounds = env_.log.bounds();
  const std::uint64_t replayed_from = checkpoint_ ? last_byte_of(checkpoint_->position) : 0;
  auto expired = index_.compact(std::min(bounds.min, replayed_from));
  if (!expired.empty()) {
    write_acknowledged(acknowledged_.tip);
    const auto remove = [this, names = std::move(expired)] {
      env_.files.sync(Acknowledged::kFile);  // it names the first file that must exist
      for (const std::string& name : names) {
        env_.files.remove(name);
      }
    };
    env_.workers.offload(Workers::kSave, remove, [] {});
  }
  std::uint64_t floor = std::min(replayed_from, index_.last_segment());
  if (led_term_ != 0 && bounds.writable && !env_.log.short_of_space()) {
    for (const Member& member : members().list) {
      if (is_present(member.id) && peer(member.id).report.fit) {
        floor = std::min(floor, acked_offset(member.id).value_or(0));
      }
    }
  }
  env_.log.set_floor(floor);
}

}  // namespace tenon::raft

#include "codec.h"
#include "driver.h"
#include "log_entries.h"

#include "tenon/abi/host.h"
#include "tenon/abi/storage_types.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>

namespace tenon::raft {

namespace {
constexpr const char* kStartOver =
    "to found a new group on this store, delete its directory plugins/tenon.replication.raft; to "
    "rejoin, keep this store, remove the node from the group and add it with an empty store and a "
    "new node id";
}  // namespace

Driver::Driver(Settings settings, Environment environment)
    : node_(std::move(settings), environment),
      applier_(node_,
               writer_,
               checkpoints_,
               [this](const std::string& reason) { request_new_log(reason); }),
      timeout_ticks_(node_.settings.election_ticks) {
  const auto state = node_.load_state();
  const auto applied = checkpoints_.read_applied_file();
  if (state) {
    node_.state = NodeState::decode(*state);
  }
  if (node_.state.group == 0 && node_.state.node != node_.settings.node) {
    require(state || !applied,
            "the Raft file 'state' is missing; keep its store and replace this node");
    node_.state.node = node_.settings.node;
    node_.state.disk = node_.env.broker.random() | 1;
    node_.save_state();
  }
  if (node_.settings.name_of(node_.state.node) == node_.settings.node) {
    node_.settings.node = node_.state.node;
  } else {
    throw Failure(
        TENON_CONFLICT,
        fmt::format("this store belongs to Raft node {}, but the configuration says node = {}",
                    node_.state.node,
                    node_.settings.node));
  }
  if (node_.state.group != 0) {
    checkpoints_.load(applied);
    node_.env.log.set_visible_limit(checkpoints_.saved().position.offset);
    node_.env.log.set_floor(0);
    node_.env.log.await_written_by_group();  // the storage recovers before the index does
  }
}

void Driver::recover(bool storage_was_clean) {
  const bool knows_acknowledged = writer_.load_acknowledged();
  if (node_.state.group == 0) {
    node_.index.clear();  // of an `init` that did not finish
    checkpoints_.write_applied_file({});
    writer_.save_acknowledged({});
    node_.state.format = NodeState::kFormat;
    node_.env.broker.committed(node_.env.log.bounds().end);
    start_library();
    return;
  }
  if (node_.state.needs_base) {
    node_.env.broker.log(TENON_LOG_WARN, "this node waits for a new copy of the log from a leader");
  } else {
    recover_log(knows_acknowledged, storage_was_clean);
  }
  node_.env.log.note_written_by_group(node_.index.start_after_term(1).value_or(UINT64_MAX));
  if (node_.state.needs_base) {
    node_.env.broker.import_state({});
  }
  retain();
  const Log::Bounds bounds = node_.env.log.bounds();
  node_.env.broker.committed(
      std::clamp(checkpoints_.saved().position.offset, bounds.min, bounds.end));
  start_library();
}

void Driver::recover_log(bool knows_acknowledged, bool storage_was_clean) {
  if (node_.state.format == 1 && checkpoints_.saved().position.index != 0) {
    checkpoints_.make_first();
  }
  if (const Log::Bounds bounds = node_.env.log.bounds();
      checkpoints_.exists() && checkpoints_.saved().position.offset < bounds.min) {
    throw Failure(TENON_CORRUPT,
                  fmt::format("offset {} is committed, but the commit log spans {} to {}; {}",
                              checkpoints_.saved().position.offset,
                              bounds.min,
                              bounds.end,
                              kStartOver));
  }
  node_.state.format = NodeState::kFormat;
  if (const std::string damage = applier_.recover_index(); !damage.empty()) {
    request_new_log(damage);
    return;
  }
  const bool lost_committed = applier_.applied().index < checkpoints_.saved().position.index;
  if (lost_committed ||
      (knows_acknowledged && node_.last_entry_id() < writer_.acknowledged().tip)) {
    const std::string damage =
        fmt::format("the log is damaged: entries that were synced are lost from offset {} on",
                    node_.index.end());
    if (node_.can_refetch()) {
      note_loss(writer_.acknowledged().tip, damage);
    } else if (lost_committed) {
      request_new_log(damage);
    } else {
      node_.env.broker.log(TENON_LOG_ERROR, damage + ", and the group has no other voter");
    }
  }
  // Only a crash leaves records that are in no entry. Others were acknowledged by somebody else.
  if (node_.env.log.bounds().end > node_.index.end() &&
      (checkpoints_.saved().stopped || storage_was_clean) && !node_.has_lost_entries()) {
    throw Failure(
        TENON_CONFLICT,
        fmt::format("the commit log was written to outside the Raft group, from offset {} on; {}",
                    node_.index.end(),
                    kStartOver));
  }
  node_.env.log.set_visible_limit(applier_.applied().offset);
  writer_.cut_log();
  writer_.sync_everything();
  node_.save_state();
  checkpoints_.mark_running(applier_.applied());
}

void Driver::start_library() {
  TENON_CHECK(node_.led_term == 0 && !writer_.has_batches(),
              "raft-rs starts with the role or the readies of its last instance");
  applier_.infer_commit();
  shim::Options options{};
  options.id = node_.settings.node;
  options.term = node_.state.term;
  options.vote = node_.state.vote;
  options.commit = applier_.commit();
  options.applied = applier_.applied().index;
  options.message_bytes = node_.settings.entry_bytes;
  options.election_ticks = node_.settings.election_ticks;
  options.inflight = node_.settings.inflight;
  node_.library.emplace(options, node_.members(), node_.index, node_.env.broker);
  if (node_.members().is_voter(node_.settings.node) && node_.full_until <= node_.now &&
      std::count_if(node_.members().list.begin(), node_.members().list.end(), [](const Member& m) {
        return m.voter;
      }) == 1) {
    node_.library->campaign();  // nobody to wait for
  }
}

void Driver::restart_library() {
  if (node_.led_term != 0) {
    end_leadership(node_.state.term);
  }
  if (node_.state.needs_base) {
    forget_log();
  }
  writer_.cut_log();
  writer_.sync_everything();
  writer_.drop_batches();
  start_library();
}

void Driver::stop() {
  stopped_ = true;
  end_operation(TENON_CLOSED, "the broker is stopping");
  if (node_.led_term != 0) {
    end_leadership(node_.state.term);
  }
  applier_.drain_workers();
  if (node_.state.group != 0 && !node_.state.needs_base) {
    writer_.sync_everything();
    node_.env.files.sync(Acknowledged::kFile);
    checkpoints_.write_applied_file({applier_.applied(), true});
  }
}

void Driver::abandon() {
  stopped_ = true;
  end_operation(TENON_CLOSED, "the node has failed; see its log");
  node_.env.broker.close_gate(node_.state.term);
  if (node_.library) {
    writer_.cut_log();  // or the next start would take these bytes for somebody else's
  }
}

/// Returns whether all segments below `start` have a copy, and otherwise begins the next one.
bool Driver::keep_log_below(std::uint64_t start) {
  const auto segment = keeping_ ? std::nullopt : node_.env.log.first_unkept(start);
  if (segment) {
    keeping_ = true;
    auto kept = std::make_shared<bool>();
    const auto work = [this, kept, at = *segment] { *kept = node_.env.log.keep_segment(at); };
    node_.env.workers.offload(Workers::kRead, work, [this, kept, start] {
      keeping_ = false;
      if (*kept && !stopped_) {
        keep_log_below(start);
      }
    });
  }
  return !keeping_;
}

void Driver::install_base() {
  require(base_.has_value() && base_->start % node_.env.log.segment_bytes() == 0,
          "a base does not begin with a segment");
  node_.env.broker.log(
      node_.env.log.bounds().end == 0 ? TENON_LOG_INFO : TENON_LOG_WARN,
      fmt::format(
          "copying the log of node {} from offset {}; it does not continue ours, which ends at {}",
          base_->from,
          base_->start,
          node_.index.end()));
  writer_.sync_everything();
  applier_.drain_workers();
  const Position base{base_->index, base_->start};
  node_.state.members = base_->members;
  node_.state.lost = std::max(node_.state.lost, {base_->log_term, base.index});
  node_.state.needs_base = true;
  if (node_.keeps(Rule::kMarkReset)) {
    node_.save_state();
  }
  node_.index.clear();
  node_.env.log.reset(base.offset);
  node_.env.broker.import_snapshot(base_->payload.view);
  node_.index.restart(base.index, base_->log_term, base.offset);
  applier_.begin_at(base);
  node_.state.lost = node_.state.lost > node_.last_entry_id() ? node_.state.lost : EntryId{};
  node_.state.needs_base = false;
  node_.state.format = NodeState::kFormat;
  node_.save_state();
  node_.env.log.set_visible_limit(base.offset);
}

/// Makes the log of a plain store the entries of term 1. On a worker, which owns the index files
/// until it is done: a node that holds data joins no group meanwhile.
void Driver::index_existing_log() {
  TENON_CHECK(!indexing_ && node_.state.group == 0, "the index files would have two writers");
  indexing_ = true;
  node_.env.log.set_floor(0);
  auto indexed = std::make_shared<Position>();
  auto error = std::make_shared<std::string>();
  const auto work = [this, indexed, error] {
    try {
      const Log::Bounds bounds = node_.env.log.bounds();
      EntryIndex index(node_.env.files, node_.index_options());
      index.restart(1, 1, bounds.min);
      while (index.end() < bounds.end && !stopped_) {
        Entry entry = next_log_entry(
            node_.env.log, index.end(), bounds.end, node_.settings.entry_bytes, [](std::uint64_t) {
              return true;
            });
        entry.index = index.last() + 1;
        entry.term = 1;
        index.append(entry, {});
      }
      for (const std::string& name : index.take_dirty()) {
        node_.env.files.sync(name);
      }
      node_.env.log.flush(bounds.end);
      *indexed = {index.last(), index.end()};
    } catch (const Failure& failure) {
      *error = failure.what();
    }
  };
  node_.env.workers.offload(Workers::kRead, work, [this, indexed, error] {
    indexing_ = false;
    if (!error->empty()) {
      node_.env.log.set_floor(TENON_NO_LIMIT);
      node_.env.broker.log(TENON_LOG_ERROR, "no group was formed: " + *error);
      end_operation(TENON_CORRUPT, *error);
      return;
    }
    node_.index.recover(indexed->index, [](const StoredEntry&) { return false; });
    Members first;
    for (const auto& [id, address] : node_.settings.peers) {
      const bool self = id == node_.settings.node;
      first.list.push_back(
          {id, self ? node_.state.disk : peers_.of(id).disk, address, self, !self});
    }
    bootstrap_group(std::move(first), *indexed);
  });
}

}  // namespace tenon::raft

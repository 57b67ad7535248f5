// Takes entries from a message or a proposal to the disk, and holds the responses until then.
//
// An entry counts as stored when its bytes and its index record are both synced. The two syncs run
// side by side, and the leader sends an entry while its own copy is still being synced.
#pragma once

#include "local_node.h"

#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

namespace tenon::raft {

class LogWriter {
 public:
  explicit LogWriter(LocalNode& node)
      : node_(node) {}

  /// The library only describes entries, so their bytes wait here for write_entries().
  void keep_body(const Entry& entry, Bytes body) {
    bodies_[{entry.index, entry.term}] = std::move(body);
  }
  void drop_bodies() { bodies_.clear(); }
  void write_entries(const shim::Ready& ready);
  void cut_log();

  /// The ready of this number is complete when all that has been written so far is synced.
  void begin_batch(std::uint64_t number);
  void hold_until_synced(Message message) {
    ready_batches_.back().messages.push_back(std::move(message));
  }
  bool has_batches() const { return !ready_batches_.empty(); }
  bool has_synced_batch() const {
    return has_batches() && ready_batches_.front().writes <= synced_;
  }
  /// Tells the library of the oldest batch, and returns the messages that may be sent now.
  std::vector<Message> complete_batch();
  void drop_batches() { ready_batches_.clear(); }

  void start_sync();
  void sync_everything();
  std::uint64_t unsynced_writes() const { return writes_ - synced_; }
  bool disk_hangs() const { return syncing_ && node_.now - sync_began_ > node_.seconds(10); }

  const Acknowledged& acknowledged() const { return acknowledged_; }
  /// Returns whether the file tells how far the node had got.
  bool load_acknowledged();
  void write_acknowledged(EntryId synced);
  void save_acknowledged(EntryId synced);

 private:
  /// One or more readies that wait for the same sync.
  struct ReadyBatch {
    std::uint64_t number = 0;
    std::uint64_t writes = 0;  ///< complete when synced_ has reached it
    std::vector<Message> messages;
  };

  LocalNode& node_;
  std::map<std::pair<std::uint64_t, std::uint64_t>, Bytes> bodies_;  ///< by index and term
  std::deque<ReadyBatch> ready_batches_;
  std::uint64_t writes_ = 0, synced_ = 0;  ///< counts of readies with entries
  bool syncing_ = false;
  Tick sync_began_ = 0;
  Acknowledged acknowledged_;
};

}  // namespace tenon::raft

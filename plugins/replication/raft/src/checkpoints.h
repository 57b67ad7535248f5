// What a node writes beside its log: the applied position and the broker's state. Once a second a
// worker catches up on it, so that heartbeats wait for none of these syncs.
#pragma once

#include "local_node.h"
#include "log_writer.h"

#include <cstdint>
#include <optional>
#include <string>

namespace tenon::raft {

class Checkpoints {
 public:
  Checkpoints(LocalNode& node, LogWriter& writer);

  /// Returns nothing if the file is missing or damaged.
  std::optional<std::string> read_applied_file();
  void write_applied_file(const AppliedState& value) { applied_file_.save(value.encode()); }
  void mark_running(Position applied);
  const AppliedState& saved() const { return saved_; }

  /// @param applied  the result of read_applied_file()
  void load(const std::optional<std::string>& applied);
  void make_first();
  bool exists() const { return checkpoint_.has_value(); }
  Position position() const { return checkpoint_ ? checkpoint_->position : Position{}; }
  /// Gives the broker the state of the loaded checkpoint.
  void restore();
  void forget() { checkpoint_.reset(); }

  void count_change(const Entry& entry) { changed_bytes_ += entry.length; }
  void save(Position applied);
  void save_in_background(Position applied);
  /// Removes the index files of expired segments. Returns the lowest offset that recovery needs.
  std::uint64_t compact_index(std::uint64_t log_start);

 private:
  bool is_due(Position applied) const;

  LocalNode& node_;
  LogWriter& writer_;
  SlotFile applied_file_;
  AppliedState saved_;                    ///< what the file `applied` durably says
  std::optional<Checkpoint> checkpoint_;  ///< the stored one; its state only until recovery
  std::uint64_t checkpoint_bytes_ = 0, changed_bytes_ = 0;
  bool saving_ = false;
};

}  // namespace tenon::raft

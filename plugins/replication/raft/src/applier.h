// Takes entries from the commit to the broker. Changes of the broker's state are opaque here and
// take effect in the order of the log.
#pragma once

#include "checkpoints.h"
#include "local_node.h"
#include "log_writer.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

namespace tenon::raft {

class Applier {
 public:
  /// It is called when a worker has found a committed change damaged.
  using OnDamage = std::function<void(const std::string& reason)>;

  Applier(LocalNode& node, LogWriter& writer, Checkpoints& checkpoints, OnDamage on_damage)
      : node_(node),
        writer_(writer),
        checkpoints_(checkpoints),
        on_damage_(std::move(on_damage)) {}

  std::string recover_index();
  /// Raises the commit to what the stored state proves, before the library starts.
  void infer_commit();
  void begin_at(Position position);
  void drain_workers();
  void forget();

  std::uint64_t commit() const { return commit_; }
  const Position& applied() const { return applied_; }
  void commit_up_to(std::uint64_t index) { commit_ = std::max(commit_, index); }
  /// Returns whether more has become visible.
  bool apply();

  /// The broker that has proposed a change gets its token back with it.
  void keep_token(std::uint64_t index, std::uint64_t token) { tokens_[index] = token; }
  void forget_tokens() { tokens_.clear(); }

 private:
  void apply_change(const StoredEntry& entry);
  void apply_members(const StoredEntry& entry);
  void publish();

  LocalNode& node_;
  LogWriter& writer_;
  Checkpoints& checkpoints_;
  OnDamage on_damage_;
  std::uint64_t commit_ = 0;
  Position applied_;
  std::uint64_t published_ = 0;  ///< index
  bool applying_ = false;
  Tick apply_again_ = 0;                           ///< after the broker found its disk full
  std::map<std::uint64_t, std::uint64_t> tokens_;  ///< by index
};

}  // namespace tenon::raft

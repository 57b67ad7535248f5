// A node that lacks a capability on which the broker's tables rely would do harm as the leader. It
// is not added or promoted, and gets neither a vote nor the leadership. A member still takes entries
// and votes, so the group keeps its majority, unless it could not read the messages.
#pragma once

#include "local_node.h"
#include "peers.h"

#include <atomic>
#include <string>
#include <utility>
#include <vector>

namespace tenon::raft {

class CapabilityGuard {
 public:
  CapabilityGuard(const LocalNode& node, const Peers& peers)
      : node_(node),
        peers_(peers) {}

  void set(Capabilities capabilities) { capabilities_ = std::move(capabilities); }
  /// Thread: any.
  void guard_log(const Capabilities& capabilities);
  /// The broker has become the master, or the leadership has ended.
  void set_serving(bool serving) {
    serving_ = serving;
    found_batches_ = false;
  }
  const std::vector<std::string>& own() const { return capabilities_.own; }

  /// A sentence that names the node; empty unless it is known to lack a needed capability.
  std::string missing_capabilities_of(NodeId id) const;
  std::string missing_capabilities() const;  ///< of all nodes that are present
  void log_missing_capabilities();
  /// Whether it may be unable to read the log's records, so that its consumers would skip messages.
  bool may_misread_log(NodeId id) const;
  /// Whether a loaded append must not be sent for that reason. Until it serves, a new leader may have
  /// compressed batches without having applied their topic's attribute, so it looks at the records.
  bool holds_back(const Message& append);
  bool found_batches() const { return found_batches_; }

 private:
  const LocalNode& node_;
  const Peers& peers_;
  Capabilities capabilities_;
  std::atomic<bool> has_compressed_batches_{false};
  std::string logged_missing_capabilities_;
  bool serving_ = false;
  bool found_batches_ = false;  ///< by holds_back(); only until it serves
};

}  // namespace tenon::raft

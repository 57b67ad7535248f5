// What the node knows of the other nodes, and what follows from that for the group.
#pragma once

#include "applier.h"
#include "local_node.h"
#include "peer.h"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace tenon::raft {

class Peers {
 public:
  static constexpr std::uint32_t kInSyncSeconds = 5;

  Peers(const LocalNode& node, const Applier& applier)
      : node_(node),
        applier_(applier) {}

  /// An unknown node reads as one that was never heard.
  const Peer& of(NodeId id) const;
  /// Adds the node if it is unknown. The reference stays valid.
  Peer& operator[](NodeId id) { return peers_[id]; }
  void add(NodeId id) { peers_.try_emplace(id); }
  auto begin() { return peers_.begin(); }
  auto end() { return peers_.end(); }
  auto begin() const { return peers_.begin(); }
  auto end() const { return peers_.end(); }
  /// Notes the address that the running command gives for a node.
  void set_newcomer(NodeId id, std::string address) {
    newcomer_ = id;
    newcomer_address_ = std::move(address);
  }

  std::string address_of(NodeId id) const;
  bool is_present(NodeId id) const;
  std::string problem_of(NodeId id) const;
  std::optional<std::uint64_t> acked_offset(NodeId id) const;
  bool is_in_sync(NodeId id) const;
  bool would_drop_entries(NodeId id) const;

  bool is_majority(const std::function<bool(NodeId)>& agrees, NodeId without = 0) const;
  bool has_majority_without(NodeId id) const;
  bool has_running_member(NodeId name) const;
  NodeId live_leader() const;
  bool is_outsider() const;
  bool group_lacks_room() const;

 private:
  const LocalNode& node_;
  const Applier& applier_;
  std::map<NodeId, Peer> peers_;
  NodeId newcomer_ = 0;
  std::string newcomer_address_;
};

}  // namespace tenon::raft

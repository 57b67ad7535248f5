// Takes messages to the network, and loads the bytes of the entries and bases that they describe.
#pragma once

#include "applier.h"
#include "capability_guard.h"
#include "damage_watch.h"
#include "local_node.h"
#include "peers.h"

#include <cstdint>

namespace tenon::raft {

class Sender {
 public:
  Sender(LocalNode& node, const Applier& applier, Peers& peers, CapabilityGuard& guard)
      : node_(node),
        applier_(applier),
        peers_(peers),
        guard_(guard) {}

  void send(Message message);
  /// Sends a message that has its payload already, and fills in who sends it.
  void transmit(Message& message);
  bool is_busy(NodeId to) const;
  DamageWatch& unsent() { return unsent_; }
  const DamageWatch& unsent() const { return unsent_; }

 private:
  /// Every follower that keeps up gets the same new entries, so they are loaded once.
  struct LoadedEntries {
    Tick at = 0;
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    std::uint64_t last_term = 0;
    bool operator==(const LoadedEntries&) const = default;
  };

  void send_bulk(Message message);
  void send_base(Message message);

  LocalNode& node_;
  const Applier& applier_;
  Peers& peers_;
  CapabilityGuard& guard_;
  DamageWatch unsent_;  ///< an entry that could not be read for a follower
  LoadedEntries loaded_{};
  Bytes loaded_payload_{};
};

}  // namespace tenon::raft

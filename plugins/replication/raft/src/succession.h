// Decides which node should lead. The broker alone judges whether its node is fit, and gives it a
// rank. A rank never costs a vote or an entry, so it has no bearing on safety. It only delays a
// campaign or a base, and picks the target of a hand-over.
//
// A node that cannot serve is worse than a doubtful one. So the lead never goes, for its rank, to a
// node that would have to give it away again.
#pragma once

#include "capability_guard.h"
#include "local_node.h"
#include "peers.h"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

namespace tenon::raft {

class Succession {
 public:
  Succession(const LocalNode& node, const Peers& peers, const CapabilityGuard& guard)
      : node_(node),
        peers_(peers),
        guard_(guard) {}

  void set_doubt(Doubt doubt) { doubt_ = std::move(doubt); }
  const Doubt& doubt() const { return doubt_; }
  /// Names the doubtful ones among this node and the present members, with their reasons.
  std::string doubtful_members() const;
  /// An operator has chosen this node for that term, whatever its rank.
  void force_term(std::uint64_t term) { forced_term_ = std::max(forced_term_, term); }
  void tick();

  /// Whether a request for a pre-vote is dropped, so that a fitter node is elected first.
  bool holds_back_campaign();
  /// Whether a base is dropped, because another leader might leave the follower more of the log.
  bool holds_back_base(NodeId to);
  bool is_base_held_back(NodeId to) const;

  bool can_lead(NodeId id) const;
  /// Returns the best voter that is in sync and `eligible`, or 0.
  NodeId best_successor(const std::function<bool(NodeId)>& eligible = {}) const;
  /// Returns the fitter voter to hand over to now, or 0. Each failed attempt delays the next one.
  NodeId try_fitter_successor();
  bool others_are_registered() const;

  /// This leader gives way for trouble that it may not notice as a follower.
  void note_failure() { rest_.begin(node_.now); }
  bool has_failed_lately() const { return rest_.lasts(node_.now); }

 private:
  /// A pause that doubles, up to 64 times the first one, while its cause keeps returning.
  class Backoff {
   public:
    explicit Backoff(Tick first)
        : first_(first) {}
    void begin(Tick now);
    bool lasts(Tick now) const { return now < until_; }

   private:
    Tick first_, length_ = 0, until_ = 0;
  };

  bool any_present_voter(const std::function<bool(NodeId)>& matches) const;
  bool is_fitter(NodeId id) const;
  Tick base_delay(NodeId to) const;

  const LocalNode& node_;
  const Peers& peers_;
  const CapabilityGuard& guard_;
  Doubt doubt_;
  std::uint64_t forced_term_ = 0;
  Tick first_campaign_ = 0;  ///< since a leader was last known; 0 = none
  std::map<NodeId, Tick> needs_base_since_;
  std::uint64_t attempted_in_term_ = 0;
  Backoff attempts_{node_.seconds(1)};  ///< a hand-over that fails holds up the sends
  Backoff rest_{node_.seconds(10)};
};

}  // namespace tenon::raft

// What goes into the driver and comes out of it, apart from messages.
#pragma once

#include "environment.h"
#include "message.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace tenon::raft {

/// The rules on which safety or progress rests. The simulator waives one at a time to prove that
/// it would notice; the plug-in waives none.
enum class Rule {
  kNone,
  kSendOnce,
  kBoundBacklog,
  kYieldWhenStalled,
  kAbstainAfterYielding,
  kCountArrivingBytes,
  kTellDiskFromLink,
  kYieldWhenUnregistered,
  kStayIfNobodyIsFound,
  kRespondAfterSync,
  kSyncIndex,
  kSyncVote,
  kVerifyAtRecovery,
  kCutUnproposed,
  kCloseGate,
  kMarkReset,
  kCurrentMembersInBase,
  kReportBaseSent,
  kStepDownWhenRemoved,
  kDropAppendsOfLostTerm,
  kCommitEarlierMemberChange,
  kCommitStoredMemberChange,
  kGuardIndexCuts,
  kAbstainAfterLoss,
  kCopyState,
  kRestoreCheckpoint,
  kReplayChanges,
  kConfirmLeadership,
  kRollOverWithoutSync,
  kInitWithAllPeers,
  kFitNodesCampaignFirst,
  kYieldToFitter,
  kPassOverFailedLeaders,
  kHoldBackBase,
  kCutTailAfterRefetch,
  kKeepIndexAtSegmentEnd,
  kSyncBeforeRemovingIndex,
};

struct Settings {
  /// With auto_rejoin, configured ids are below this. Node 3 comes back as 103, then as 203.
  static constexpr NodeId kNames = 100;
  /// The configured id of a member.
  NodeId name_of(NodeId id) const { return auto_rejoin ? static_cast<NodeId>(id % kNames) : id; }

  NodeId node = 0;
  /// The first members. These addresses win over those that the group has stored.
  std::map<NodeId, std::string> peers;
  bool auto_init = false, auto_rejoin = false;
  std::uint32_t ticks_per_second = 20;  ///< a tick is also the heartbeat
  std::uint32_t election_ticks = 10;
  std::uint64_t entry_bytes = 256U << 10;     ///< target size of an entry and of a message
  std::uint32_t inflight = 32;                ///< messages to one follower without a response
  std::uint64_t hot_bytes = 32U << 20;        ///< older bytes are read by a worker
  std::uint64_t in_sync_bytes = 1U << 20;     ///< a learner this close may be promoted
  std::uint64_t checkpoint_bytes = 1U << 20;  ///< of changes, and at least the size of the last one
  std::uint64_t checkpoint_entries = 1U << 16;
  std::size_t cached_entries = 8192;
  std::size_t index_growth_bytes = 64U << 10;
  std::uint32_t state_slot_bytes = 32U << 10;
  Rule waived = Rule::kNone;
};

using Pairs = std::vector<std::pair<std::string, std::string>>;

/// Names for what the broker understands.
struct Capabilities {
  std::vector<std::string> own;
  std::vector<std::string> needed;  ///< of a leader
};

struct Command {
  /// The numbers are sent.
  enum class Verb { kInit, kTransfer, kAdd, kPromote, kRemove, kForceAlone, kLeave };
  /// status: TENON_OK, or a failure with its text.
  using Respond = std::function<void(std::int32_t status, const std::string& text)>;

  Verb verb = Verb::kInit;
  NodeId node = 0;
  std::string address;
  Respond respond;
  bool from_peer = false;  ///< it is not passed on again
  bool force = false;      ///< kTransfer: ranks do not count
};

/// The node as an operator sees it.
struct View {
  struct Peer {
    NodeId id = 0;
    std::string address;
    std::uint32_t state = 0;  ///< TENON_PEER_...
    std::uint64_t acked = 0, lag_bytes = 0;
    std::int64_t silent_ms = -1;  ///< -1 = never heard
    bool leader = false, learner = false;
  };

  bool has_group = false;
  bool lacks_room = false;
  std::uint64_t term = 0;
  NodeId leader = 0;
  std::string waiting_for;
  Pairs details;
  std::vector<Peer> peers;
  std::map<NodeId, bool> access_control;  ///< of other nodes; the transport's part
};

}  // namespace tenon::raft

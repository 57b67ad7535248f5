// One term of a leader: it proposes what the broker appends and changes, and hands over.
//
// An empty change is Raft's read index: the leader numbers its heartbeats, followers return the last
// number that they have seen, and nothing is stored.
#pragma once

#include "applier.h"
#include "local_node.h"
#include "log_writer.h"
#include "peers.h"
#include "sender.h"

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>

namespace tenon::raft {

/// It exists only while the node leads, so no work is left over for a later term.
class Leadership {
 public:
  Leadership(LocalNode& node, LogWriter& writer, Applier& applier, Peers& peers, Sender& sender)
      : node_(node),
        writer_(writer),
        applier_(applier),
        peers_(peers),
        sender_(sender),
        proposed_(node.index.end()),
        appended_(proposed_) {}

  /// Tells the broker to lead, once an entry of this term is applied.
  void tell_broker();
  bool has_told_broker() const { return told_to_lead_; }
  void begin_serving();
  bool is_serving() const { return serving_; }

  void take_backlog();
  /// Returns whether it has done anything.
  bool step(const shim::Status& status) {
    return confirm() || propose() || advance_handover(status);
  }
  bool propose_members(Kind kind, const Member& member);
  std::uint64_t heartbeat() const { return heartbeat_; }

  void push_progress(const Bytes& progress);
  void refresh_progress();

  void begin_handover(NodeId to, bool forced = false);
  bool is_handover_forced() const { return handover_ && handover_->forced; }
  bool is_handing_over() const { return handover_.has_value(); }

 private:
  /// An empty change: done when a majority has still followed this leader after it was asked.
  struct Confirmation {
    Change change;
    std::uint64_t after = 0;      ///< index
    std::uint64_t heartbeat = 0;  ///< number
  };

  struct Handover {
    enum class Phase { kDraining, kExporting, kExported, kWaiting };
    NodeId to = 0;
    Phase phase = Phase::kDraining;
    Tick deadline = 0;
    bool forced = false;
  };

  bool propose();
  bool propose_body(Entry& entry, const Bytes& body);
  bool propose_change();
  bool confirm();
  void send_progress(NodeId to, const Bytes& progress);
  bool advance_handover(const shim::Status& status);
  /// A worker's job may outlive this object. Its `work` must not use it, and its `done` needs this.
  std::function<void()> while_leading(std::function<void()> done) const;

  LocalNode& node_;
  LogWriter& writer_;
  Applier& applier_;
  Peers& peers_;
  Sender& sender_;
  bool told_to_lead_ = false, serving_ = false;
  std::uint64_t proposed_, appended_;  ///< offsets
  std::deque<Change> changes_;
  std::deque<Confirmation> confirmations_;
  std::uint64_t heartbeat_ = 0;  ///< the number that heartbeats carry
  std::uint64_t progress_pushes_ = 0;
  std::optional<Handover> handover_;
};

}  // namespace tenon::raft

// The Raft node around the library: it turns the commit log into entries, makes durable what the
// library asks for, applies what is committed and tells the broker its role. It has no thread,
// socket, file or clock of its own, so the simulator runs exactly this code.
//
// Each of its parts owns its state, and knows only those before it:
//
//   LocalNode        the stored state, the index, the library and the time
//   LogWriter        from a message or a proposal to the disk
//   Checkpoints      what is stored beside the log
//   Applier          from the commit to the broker
//   Peers            what is known of the other nodes
//   CapabilityGuard  nodes that must not lead
//   Sender           messages out
//   Leadership       proposals and the hand-over, while the node leads
//   Succession       which node should lead
//
// The driver itself takes the inputs, and does what concerns several parts:
//
//   driver.cpp           the loop
//   driver_recovery.cpp  start, stop, resets
//   driver_damage.cpp    a node that has lost entries
//   driver_peers.cpp     messages in, and reports
//   driver_status.cpp    the state of this node, and the view for operators
//   driver_commands.cpp  forming a group, members, transfers
//   driver_joining.cpp   members without an operator
//   driver_relay.cpp     commands that a follower passes to the leader
//   driver_liveness.cpp  when a leader gives way
#pragma once

#include "applier.h"
#include "capability_guard.h"
#include "checkpoints.h"
#include "driver_types.h"
#include "leadership.h"
#include "local_node.h"
#include "log_writer.h"
#include "peers.h"
#include "sender.h"
#include "succession.h"

#include <atomic>
#include <cstdint>
#include <exception>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

namespace tenon::raft {

/// One thread at a time. Call run() after any batch of inputs and of the workers' `done`. After an
/// exception only try_recover_from() and abandon() may be called.
class Driver {
 public:
  /// Before the storage recovers: limits what it makes visible.
  Driver(Settings settings, Environment environment);

  /// After the storage has recovered. Makes index and log agree; answers nobody yet.
  void recover(bool storage_was_clean);
  void set_broker_address(std::string address) { broker_address_ = std::move(address); }
  void set_capabilities(Capabilities capabilities) { guard_.set(std::move(capabilities)); }
  /// From any thread, before set_capabilities(): a run that is under way may see the first batch.
  void guard_log(const Capabilities& capabilities) { guard_.guard_log(capabilities); }
  void set_doubt(Doubt doubt) { succession_.set_doubt(std::move(doubt)); }
  void stop();
  /// Whether the node goes on after this failure, to get its log from the others.
  bool try_recover_from(const std::exception& failure);
  /// The little that is safe after a failure.
  void abandon();

  void tick();
  /// Returns why the sender is not heard, or nothing.
  std::string receive(const Message& message);
  /// A new connection for bulk messages: earlier ones may have been lost.
  void connected(NodeId peer) { peers_[peer].needs_progress = true; }
  void unreachable(NodeId peer);
  void rejected_by(NodeId peer, const std::string& reason);
  /// The broker has finished becoming the master of this term.
  void serving(std::uint64_t term);
  void push_progress(const Bytes& progress) {
    if (leadership_) {
      leadership_->push_progress(progress);
    }
  }
  void command(Command command);
  void run();

  View view() const;

 private:
  struct Relaying {
    NodeId leader = 0;  ///< 0: the command runs here
    std::uint64_t id = 0;
    Tick ask_at = 0;
    std::optional<Message> result;
  };

  struct Operation {
    Command command;
    Tick began = 0;
    bool acted = false;
    Tick acted_at = 0;
    Relaying relay{};
  };

  /// How an operation ends; nothing = not yet.
  using CommandResult = std::optional<std::pair<std::int32_t, std::string>>;

  bool told_to_lead() const { return leadership_ && leadership_->has_told_broker(); }
  bool is_handing_over() const { return leadership_ && leadership_->is_handing_over(); }

  // driver.cpp
  bool step_once();
  shim::Status observe_role();
  void end_leadership(std::uint64_t term);
  void handle_ready(const shim::Status& status);
  bool holds_back(const Message& message);
  void complete_ready_batches();
  void announce();
  void retain();

  // driver_recovery.cpp
  void recover_log(bool knows_acknowledged, bool storage_was_clean);
  void start_library();
  void restart_library();
  bool keep_log_below(std::uint64_t start);
  void install_base();
  void index_existing_log();

  // driver_damage.cpp
  void note_loss(EntryId lost, const std::string& reason);
  void request_new_log(const std::string& reason);
  void forget_log();
  void check_lost_entries();
  bool must_abstain(const Message& message) const;

  // driver_peers.cpp
  std::string rejection_reason(const Message& message) const;
  void step(const Message& message);
  void step_response(const Message& message);
  void send_reports();
  void send_report(NodeId to);
  void note_heartbeat(const Message& message);
  void number_heartbeat(Message& message) const;

  // driver_status.cpp
  bool takes_entries() const;
  bool is_fit() const;
  std::string waiting_for() const;

  // driver_commands.cpp
  CommandResult advance_here(Operation& op);
  bool advance_operation();
  void end_operation(std::int32_t status, const std::string& text);
  CommandResult not_capable(NodeId id) const;
  CommandResult too_doubtful(const Operation& op, NodeId id) const;
  CommandResult not_leader() const;
  CommandResult check_can_join(const Operation& op, NodeId id) const;
  CommandResult advance_init(Operation& op);
  void bootstrap_group(Members first, Position position);
  CommandResult force_alone();
  CommandResult advance_add(Operation& op);
  CommandResult advance_promote(Operation& op);
  CommandResult advance_remove(Operation& op);
  CommandResult advance_transfer(Operation& op);
  CommandResult advance_leave(Operation& op);

  // driver_joining.cpp
  bool auto_init();
  void change_node_id(NodeId id);
  bool receive_joining(const Message& message);
  bool replace_members();

  // driver_relay.cpp
  bool relays(Operation& op);
  CommandResult advance_relay(Operation& op);
  void receive_relayed(const Message& message);

  // driver_liveness.cpp
  void watch_peers();
  void watch_follower(NodeId id, Peer& follower);
  void step_down_if_stalled();
  bool transfer_if_unregistered();
  bool transfer_if_doubtful();
  void leader_tick();

  LocalNode node_;
  LogWriter writer_{node_};
  Checkpoints checkpoints_{node_, writer_};
  Applier applier_;
  Peers peers_{node_, applier_};
  CapabilityGuard guard_{node_, peers_};
  Sender sender_{node_, applier_, peers_, guard_};
  std::optional<Leadership> leadership_;
  Succession succession_{node_, peers_, guard_};

  std::string broker_address_;
  std::optional<Message> base_, progress_;  ///< received, until the end of the next run
  EntryId heard_heartbeat_;
  std::tuple<std::uint64_t, NodeId, std::string, bool> announced_;
  bool announced_valid_ = false;
  bool keeping_ = false;  ///< A worker copies a segment.

  std::uint32_t timeout_ticks_ = 0;
  std::pair<std::uint64_t, shim::Role> timeout_drawn_for_;
  std::uint64_t watched_term_ = 0;
  Tick abstain_until_ = 0, unregistered_ticks_ = 0, invited_at_ = 0, next_handover_ = 0;
  bool was_fit_ = true;  ///< at the last tick, and so in the reports
  std::uint8_t reported_rank_ = 0;

  std::optional<Operation> operation_;
  bool indexing_ = false;  ///< a worker indexes the log of a plain store
  bool leaving_ = false;
  std::atomic<bool> stopped_ = false;
};

}  // namespace tenon::raft

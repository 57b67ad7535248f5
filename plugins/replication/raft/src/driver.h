// The Raft node around the library: it turns the commit log into entries, makes durable what the
// library asks for, applies what is committed and tells the broker its role. It has no thread,
// socket, file or clock of its own, so the simulator runs exactly this code.
//
//   driver.cpp           the loop: readies, syncs, applying, proposing
//   driver_changes.cpp   changes of the broker's state
//   driver_saving.cpp    what is written once a second: positions, checkpoints, retention
//   driver_recovery.cpp  start, stop, resets
//   driver_damage.cpp    a node that has lost entries
//   driver_peers.cpp     messages in and out
//   driver_status.cpp    the state of the peers and of this node, and the view for operators
//   driver_commands.cpp  forming a group, members, transfers
//   driver_joining.cpp   members without an operator
//   driver_relay.cpp     commands that a follower passes to the leader
//   driver_liveness.cpp  who really leads, and when a leader gives way
//   driver_capabilities.cpp  nodes that must not lead
#pragma once

#include "consensus.h"
#include "damage_watch.h"
#include "driver_types.h"
#include "entry_index.h"
#include "environment.h"
#include "message.h"
#include "peer.h"
#include "state_files.h"

#include <atomic>
#include <cstdint>
#include <deque>
#include <exception>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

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
  void set_capabilities(Capabilities capabilities) { capabilities_ = std::move(capabilities); }
  /// From any thread, before set_capabilities(): a run that is under way may see the first batch.
  void guard_log(const Capabilities& capabilities);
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
  void push_progress(const Bytes& progress);
  void command(Command command);
  void run();

  View view() const;

 private:
  struct Handover {
    enum class Phase { kDraining, kExporting, kExported, kWaiting };
    NodeId to = 0;
    Phase phase = Phase::kDraining;
    Tick deadline = 0;
  };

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

  bool keeps(Rule rule) const { return settings_.waived != rule; }
  Tick seconds(std::uint32_t n) const { return Tick{n} * settings_.ticks_per_second; }
  NodeId name() const { return settings_.name_of(settings_.node); }
  const Members& members() const { return state_.members; }
  EntryId last_entry_id() const { return {index_.last_term(), index_.last()}; }
  void save_state();

  // driver.cpp
  bool step_once();
  shim::Status observe_role();
  void end_leadership(std::uint64_t term);
  void handle_ready(const shim::Status& status);
  void write_entries(const shim::Ready& ready);
  void complete_ready_batches();
  void start_sync();
  void sync_everything();
  bool apply();
  void apply_members(const StoredEntry& entry);
  void publish();
  bool propose();
  bool propose_body(Entry& entry, const Bytes& body);
  void announce();

  // driver_changes.cpp
  bool propose_change();
  void apply_change(const StoredEntry& entry);
  bool confirm();
  void note_heartbeat(const Message& message);
  void number_heartbeat(Message& message) const;
  bool is_majority(const std::function<bool(NodeId)>& agrees, NodeId without = 0) const;

  // driver_saving.cpp
  void write_acknowledged(EntryId synced);
  void save_acknowledged(EntryId synced);
  void save_checkpoint(std::string state);
  bool checkpoint_is_due() const;
  void save_in_background();
  void retain();

  // driver_damage.cpp
  bool has_lost_entries() const { return state_.lost != EntryId{} || state_.needs_base; }
  bool can_refetch() const;
  void note_loss(EntryId lost, const std::string& reason);
  void request_new_log(const std::string& reason);
  void forget_log();
  void check_lost_entries();
  bool must_abstain(const Message& message) const;

  // driver_recovery.cpp
  void make_first_checkpoint();
  std::string recover_index();
  void recover_log(bool knows_acknowledged, bool storage_was_clean);
  void begin_at(Position position);
  EntryIndex::Options index_options() const;
  void start_library();
  void restart_library();
  void cut_log();
  void drain_workers();
  void install_base();
  void index_existing_log();

  // driver_peers.cpp
  std::string rejection_reason(const Message& message) const;
  void step(const Message& message);
  void send(Message message);
  bool is_busy(NodeId to) const;
  void step_response(const Message& message);
  void send_bulk(Message message);
  void send_base(Message message);
  void transmit(Message& message);
  void send_reports();
  void send_report(NodeId to);
  void send_progress(NodeId to, const Bytes& progress);
  void refresh_progress();

  // driver_status.cpp
  const Peer& peer(NodeId id) const;
  /// The version of the wire that both sides know; 1 until the peer is heard. transmit() writes the
  /// fields of that version. Types and kinds of entries of a later one must not be sent.
  std::uint8_t wire_of(NodeId id) const;
  /// Whether every member, as last heard since this node started, knows that version.
  bool all_support_wire(std::uint8_t wire) const;
  std::string address_of(NodeId id) const;
  bool is_present(NodeId id) const;
  std::string problem_of(NodeId id) const;
  std::optional<std::uint64_t> acked_offset(NodeId id) const;
  bool is_in_sync(NodeId id) const;
  bool takes_writes() const;
  bool group_lacks_room() const;
  bool takes_entries() const;
  bool would_drop_entries(NodeId id) const;
  bool is_fit() const;
  std::string waiting_for() const;

  // driver_commands.cpp
  bool advance_operation();
  CommandResult advance_init(Operation& op);
  CommandResult advance_add(Operation& op);
  CommandResult advance_promote(Operation& op);
  CommandResult advance_remove(Operation& op);
  CommandResult advance_transfer(Operation& op);
  CommandResult advance_leave(Operation& op);
  CommandResult force_alone();
  CommandResult check_can_join(const Operation& op, NodeId id) const;
  CommandResult not_leader() const;
  void bootstrap_group(Members first, Position position);
  bool propose_members(Kind kind, const Member& member);
  bool has_majority_without(NodeId id) const;
  NodeId best_successor() const;
  void begin_handover(NodeId to);
  bool advance_handover(const shim::Status& status);
  void leader_tick();
  CommandResult advance_here(Operation& op);

  // driver_joining.cpp
  bool auto_init();
  void change_node_id(NodeId id);
  bool has_running_member(NodeId name) const;
  bool receive_joining(const Message& message);
  bool replace_members();

  // driver_relay.cpp
  bool relays(Operation& op);
  CommandResult advance_relay(Operation& op);
  void receive_relayed(const Message& message);

  // driver_liveness.cpp
  NodeId live_leader() const;
  bool is_outsider() const;
  void watch_peers();
  void watch_follower(NodeId id, Peer& follower);
  void step_down_if_stalled();
  bool transfer_if_unregistered();

  // driver_capabilities.cpp
  /// A sentence that names the node; empty unless it is known to lack a needed capability.
  std::string missing_capabilities_of(NodeId id) const;
  std::string missing_capabilities() const;  ///< of all nodes that are present
  CommandResult not_capable(NodeId id) const;
  bool can_lead(NodeId id) const {
    return peer(id).report.fit && missing_capabilities_of(id).empty();
  }
  /// Whether it may be unable to read the log's records, so that its consumers would skip messages.
  bool may_misread_log(NodeId id) const;
  /// Whether a loaded append must not be sent for that reason. Until it serves, a new leader may have
  /// compressed batches without having applied their topic's attribute, so it looks at the records.
  bool holds_back(const Message& append);
  void log_missing_capabilities();

  Settings settings_;
  Environment env_;
  std::string broker_address_;
  Capabilities capabilities_;
  std::atomic<bool> has_compressed_batches_{false};
  std::string logged_missing_capabilities_;
  SlotFile state_file_, applied_file_;
  NodeState state_;
  EntryIndex index_;
  std::optional<Consensus> library_;

  Tick now_ = 1;
  std::uint32_t timeout_ticks_ = 0;
  std::pair<std::uint64_t, shim::Role> timeout_drawn_for_;
  std::map<NodeId, Peer> peers_;
  std::uint64_t watched_term_ = 0;
  Tick abstain_until_ = 0, unregistered_ticks_ = 0, invited_at_ = 0;
  std::tuple<std::uint64_t, NodeId, std::string, bool> announced_;
  bool announced_valid_ = false;

  // From a message or a proposal to the disk.
  std::map<std::pair<std::uint64_t, std::uint64_t>, Bytes> bodies_;  ///< by index and term
  std::optional<Message> base_, progress_;
  std::deque<ReadyBatch> ready_batches_;
  std::uint64_t writes_ = 0, synced_ = 0;  ///< counts of readies with entries
  bool syncing_ = false;
  Tick sync_began_ = 0;
  Tick full_until_ = 0;

  // From the commit to the broker.
  std::uint64_t commit_ = 0;
  Position applied_;
  std::uint64_t published_ = 0;  ///< index
  AppliedState saved_;           ///< what the file `applied` durably says
  bool applying_ = false, saving_ = false;
  Tick apply_again_ = 0;      ///< after the broker found its disk full
  std::uint64_t resets_ = 0;  ///< a worker's result counts only for the log that it began with

  // Beside the log.
  Acknowledged acknowledged_;
  bool unsynced_copies_ = false;          ///< of the state, or the file `acknowledged`
  std::optional<Checkpoint> checkpoint_;  ///< the stored one; its state only until recovery
  std::uint64_t checkpoint_bytes_ = 0, changed_bytes_ = 0;
  std::string damage_;  ///< found where the log could not be given up at once
  EntryId heard_heartbeat_;

  // While leading.
  std::uint64_t led_term_ = 0;
  bool told_to_lead_ = false, serving_ = false;
  bool found_batches_ = false;                 ///< by holds_back(); only until it serves
  std::uint64_t proposed_ = 0, appended_ = 0;  ///< offsets
  std::deque<Change> changes_;
  std::map<std::uint64_t, std::uint64_t> tokens_;  ///< by index
  std::deque<Confirmation> confirmations_;
  std::uint64_t heartbeat_ = 0;  ///< the number that heartbeats carry
  std::uint64_t progress_pushes_ = 0;
  std::optional<Handover> handover_;
  Tick next_handover_ = 0;
  bool was_fit_ = true;  ///< at the last tick, and so in the reports
  DamageWatch unsent_;   ///< an entry that could not be read for a follower
  /// Every follower that keeps up gets the same new entries, so they are loaded once.
  struct LoadedEntries {
    Tick at = 0;
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    std::uint64_t last_term = 0;
    bool operator==(const LoadedEntries&) const = default;
  };
  LoadedEntries loaded_{};
  Bytes loaded_payload_{};

  std::optional<Operation> operation_;
  bool indexing_ = false;  ///< a worker indexes the log of a plain store
  bool leaving_ = false;
  std::atomic<bool> stopped_ = false;
};

}  // namespace tenon::raft

// What all parts of the driver work on: the stored state, the index, the library and the time.
#pragma once

#include "consensus.h"
#include "driver_types.h"
#include "entry_index.h"
#include "environment.h"
#include "peer.h"
#include "state_files.h"

#include <cstdint>
#include <optional>
#include <string>

namespace tenon::raft {

class LocalNode {
 public:
  LocalNode(Settings given, Environment environment);

  bool keeps(Rule rule) const { return settings.waived != rule; }
  Tick seconds(std::uint32_t n) const { return Tick{n} * settings.ticks_per_second; }
  NodeId name() const { return settings.name_of(settings.node); }
  const Members& members() const { return state.members; }
  EntryId last_entry_id() const { return {index.last_term(), index.last()}; }
  bool has_lost_entries() const { return state.lost != EntryId{} || state.needs_base; }
  bool can_refetch() const;
  bool takes_writes() const;
  EntryIndex::Options index_options() const;

  std::optional<std::string> load_state() { return state_file_.load(); }
  void save_state();
  /// Stores the library's term and vote if they have changed.
  void save_vote(const shim::Status& status);

  Settings settings;
  Environment env;
  NodeState state;
  EntryIndex index;
  std::optional<Consensus> library;
  Tick now = 1;
  Tick full_until = 0;
  std::uint64_t led_term = 0;    ///< 0 unless the driver has a Leadership
  std::uint64_t resets = 0;      ///< a worker's result counts only for the log that it began with
  bool unsynced_copies = false;  ///< of the state, or the file `acknowledged`
  std::string damage;            ///< found where the log could not be given up at once

 private:
  SlotFile state_file_;
};

}  // namespace tenon::raft

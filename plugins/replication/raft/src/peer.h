// What the driver knows of another node.
#pragma once

#include "flow.h"
#include "message.h"
#include "state_files.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tenon::raft {

using Tick = std::uint64_t;

struct Peer {
  Tick heard = 0;     ///< 0 = never
  bool lost = false;  ///< a connection to it has failed since
  std::uint64_t group = 0, disk = 0;
  bool knows_us = false;  ///< its last message named our disk
  Report report;
  std::optional<std::vector<std::string>> capabilities;  ///< as it last told them
  bool capabilities_hold = false;  ///< no connection has failed since, as one does at a restart
  std::string problem;             ///< why one of the two does not hear the other
  bool rejects_us = false;
  Tick problem_seen = 0;
  std::uint32_t loading = 0;  ///< messages with the reader
  Tick heard_leading = 0;
  SentEntries sent;
  Lag lag;
  StallDetector stall_detector;
  bool stalled = false;
  std::uint64_t relayed_id = 0;  ///< of its last command
  std::optional<Message> result;
  bool needs_progress = false;
  EntryId echoed;  ///< term and number of the last of our heartbeats that it is known to have got
};

}  // namespace tenon::raft

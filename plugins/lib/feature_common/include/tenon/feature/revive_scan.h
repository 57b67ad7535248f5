// Finds in the log what a RocketMQ 5 broker has popped and not seen acknowledged (revive_log.h).
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/feature/revive_log.h"

#include <cstdint>
#include <span>
#include <string>
#include <vector>

namespace tenon::feature {

/// How far the log has been looked at.
struct ReviveMark {
  std::int64_t pop_ms = 0;  ///< the latest pop time; the timer repeats records of earlier ones
  std::int64_t timer_offset = 0;  ///< of the timer topic
  std::int64_t read_ms = 0;       ///< store time in the revive topic
};

struct ReviveScan {
  Unacknowledged found{};
  ReviveMark mark{};
  std::size_t unreadable = 0;  ///< records that are damaged or not understood
};

/// Only a store of RocketMQ 5 has revive topics.
std::vector<std::string> revive_topics(const Broker& broker);
/// RocketMQ can keep its pops in RocksDB instead, which Tenon does not read.
bool has_pops_in_rocksdb(const Broker& broker);

/// Reads what lies beyond `from`. Thread: any that may block.
/// @param topics  revive topics. @return kIo if a queue cannot be read to its end
Result<ReviveScan> scan_revive_log(Broker& broker,
                                   std::span<const std::string> topics,
                                   const ReviveMark& from);

}  // namespace tenon::feature

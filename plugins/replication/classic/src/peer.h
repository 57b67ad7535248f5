// What one side knows of the other.
#pragma once

#include "address.h"

#include "tenon/abi/replication.h"

#include <cstdint>
#include <string>

namespace tenon::classic {

/// As tenon_peer, with the reason why it is not streaming.
struct Peer {
  std::uint32_t state = TENON_PEER_CONNECTING;
  std::string id;
  std::string address;
  std::uint64_t acked = 0;
  std::uint64_t lag_bytes = 0;
  std::int64_t last_seen_ms = 0;
  std::uint32_t flags = 0;
  std::string reason;
};

/// A replica is in sync while it reaches, within a timeout, where the master's log ended. Under load
/// it never has everything.
class InSyncTracker {
 public:
  /// @return TENON_PEER_IN_SYNC or TENON_PEER_CATCHING_UP
  std::uint32_t update(std::uint64_t replica_end,
                       std::uint64_t master_end,
                       Millis time,
                       Millis timeout) noexcept {
    const bool on_time = time - since_ <= timeout;
    if (replica_end >= target_ || replica_end >= master_end) {
      in_sync_ = replica_end >= master_end || (target_ > 0 && on_time);
      target_ = master_end;
      since_ = time;
    } else if (!on_time) {
      in_sync_ = false;
    }
    return in_sync_ ? TENON_PEER_IN_SYNC : TENON_PEER_CATCHING_UP;
  }

 private:
  std::uint64_t target_ = 0;
  Millis since_{};
  bool in_sync_ = false;
};

}  // namespace tenon::classic

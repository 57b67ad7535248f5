// LogRepair repairs the ranges that the storage lists as damaged, with copies from the other brokers
// of the group. Every kind of replication keeps their logs equal byte for byte, so it needs none of
// them; the storage decides whether a copy is sound.
#pragma once

#include "log/log.h"
#include "peers/peer_client.h"

#include "tenon/base/periodic_worker.h"
#include "tenon/broker/config.h"

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

namespace tenon::broker {

/// Life cycle: the constructor starts the thread. Stop the client first: the destructor waits for its call.
class LogRepair {
 public:
  /// @param self    this broker's address in routes
  /// @param master  the master's address, if it is known
  LogRepair(const BrokerConfig& config,
            Log& log,
            PeerClient& rpc,
            std::string self,
            std::function<std::string()> master);

 private:
  void run();
  /// @return whether anything was repaired
  bool round(const std::vector<tenon_extent>& damage);
  std::set<std::string> peers();

  const BrokerConfig& config_;
  Log& log_;
  PeerClient& rpc_;
  const std::string self_;
  const std::function<std::string()> master_;
  std::set<std::string> routed_{};  ///< The name servers have last listed these.
  std::string last_problem_{};      ///< The last round left damage for this reason.

  PeriodicWorker worker_{};
};

}  // namespace tenon::broker

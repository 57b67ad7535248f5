// Takes over the messages that a RocketMQ 5 broker has popped and not seen acknowledged. That broker
// commits a group's offset when it pops, so they lie below the committed offset.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/feature/revive_scan.h"

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace tenon::pop {

class PopService;

class JavaImport {
 public:
  /// Declares its checkpoint, so it belongs into attach.
  explicit JavaImport(feature::Broker& broker);

  /// @return kIncompatible if RocketMQ has kept its POP state in RocksDB
  Result<> check_store() const;
  /// Between the service's replay and its start. Thread: role
  Result<> run(PopService& service);
  /// Moves the mark over the timers of this tenure, which the next promotion would have to read.
  /// Thread: any that may block
  void advance_mark();

 private:
  Result<> adopt(const feature::Unacknowledged& found, PopService& service) const;
  void offer(const feature::ReviveMark& mark);

  feature::Broker& broker_;
  feature::Checkpoints marks_;
  std::mutex mutex_{};
  std::optional<std::uint64_t> tenure_{};  ///< in which the log was read
  feature::ReviveMark mark_{};
};

}  // namespace tenon::pop

// Where the age is a hard limit, messages that were delivered and not settled hold the log as waiting
// ones do. Only the master knows them, so a checkpoint tells the other nodes, and the next start, where
// the oldest is. With retention.keep_unconsumed the broker keeps them by the committed offsets.
#pragma once

#include "pop_service.h"

namespace tenon::pop {

/// Thread: one at a time, which may block.
class UnsettledHolds {
 public:
  /// Declares its checkpoint, so it belongs into attach.
  UnsettledHolds(feature::Broker& broker, PopService& service);

  void put(const tenon_queue_sink& out);  ///< as tenon_feature.holds

 private:
  feature::Broker& broker_;
  PopService& service_;
  feature::Checkpoints checkpoints_;
};

}  // namespace tenon::pop

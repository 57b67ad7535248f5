// Which scheduled messages are recalled. A producer that has moved recalls here what waits at the source.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/proto/message.h"

#include <cstdint>
#include <set>
#include <string>
#include <utility>

namespace tenon::mirror {

class Recalls {
 public:
  /// @return false if this record of a timer is no recall
  bool add(const proto::MessageView& record);
  /// Adds those that this broker's timer has got since the last call.
  Result<> read_local(feature::Broker& broker);
  /// @param message  waits, or has been delivered
  bool has(const proto::MessageView& message) const;

 private:
  std::set<std::pair<std::string, std::int64_t>> all_{};  ///< key and time
  std::int64_t next_ = 0;                                 ///< in the local timer's queue
};

}  // namespace tenon::mirror

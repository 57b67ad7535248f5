// Recalls lists the scheduled messages that were recalled. A producer that has moved sends its
// recall here, although the message waits at the source.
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
  /// The result is false if this timer record is no recall.
  bool add(const proto::MessageView& record);
  /// The call adds the recalls that this broker's timer has received since the last call.
  Result<> read_local(feature::Broker& broker);
  /// @param message  is a waiting message or its delivery.
  bool has(const proto::MessageView& message) const;

 private:
  std::set<std::pair<std::string, std::int64_t>> all_{};  ///< Each entry is a key and a due time.
  std::int64_t next_ = 0;  ///< read_local() continues at this offset of the timer's queue.
};

}  // namespace tenon::mirror

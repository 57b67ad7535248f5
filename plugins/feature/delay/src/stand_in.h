// A delayed message that is due and cannot be read gives way to the later ones of its level. A stand-in, which
// names its entry, waits in its place again and again, until the message is repaired or has expired.
#pragma once

#include "delay_queue.h"

#include "tenon/feature/broker.h"

#include <cstdint>
#include <optional>

namespace tenon::feature {

struct Original {
  DelayEntry entry{};
  std::optional<proto::MessageView> message{};  ///< if it can be read
  bool has_expired = false;
};

/// Appends a stand-in for `original`, which counts as the delivery of `ended`.
tenon_status put_stand_in(Broker& broker,
                          const DelayLevels& levels,
                          DelayEntry original,
                          DelayEntry ended);

/// @param reader  holds the original afterwards, so a stand-in that it has read is gone
/// @return nothing if the record is no stand-in
std::optional<Original> original_of(const Log& log,
                                    const proto::MessageView& record,
                                    Records& reader);

}  // namespace tenon::feature

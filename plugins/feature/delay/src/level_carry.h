// Carries delayed messages forward. A copy at the end of its level would wait for the whole delay again,
// behind later messages. So it goes to the timer, which keeps its time and carries it from then on.
// Like a delivery, the copy names its entry, so one append ends the one wait and begins the other.
#pragma once

#include "delay_queue.h"

#include "tenon/feature/broker.h"
#include "tenon/feature/carrying.h"

#include <cstdint>

namespace tenon::feature {

/// Whether a timer runs that would deliver the copies.
bool has_timer(const Broker& broker);

/// The offset up to which a level is carried. The timer and the level deliver side by side, so messages
/// that are due almost together stay together, as far as the spare bytes reach. Takes them from `cut`.
std::int64_t carry_end(const Log& log, const DelayEntry& head, CarryPlan::Cut& cut);

/// @return whether the entry has ended
bool put_into_timer(Broker& broker,
                    const proto::MessageView& message,
                    std::int64_t due_ms,
                    const DelayEntry& entry);

}  // namespace tenon::feature

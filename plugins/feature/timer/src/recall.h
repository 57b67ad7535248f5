// RECALL_MESSAGE 370: takes back a scheduled message before its time (RecallMessageProcessor). The
// recall is a record of the timer queue itself.
#pragma once

#include "moves.h"

#include "tenon/feature/broker.h"
#include "tenon/feature/exchange.h"

namespace tenon::feature {

/// Thread: a worker.
Reply recall(Broker& broker, Moves& moves, const Request& request);

}  // namespace tenon::feature

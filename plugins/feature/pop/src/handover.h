// Carries a window to another cluster, whose queue has the same offsets (tenon/proto/pop_window.h).
#pragma once

#include "pop_service.h"

#include "tenon/feature/exchange.h"

namespace tenon::pop {

/// Serves WindowCode::kGet and kSet. Thread: any that may block.
feature::Reply hand_over_window(PopService& service, const proto::CommandView& request);

}  // namespace tenon::pop

// The broker's side of tenon_inspector (tenon/abi/inspector.h).
#pragma once

#include "requests/services.h"

namespace tenon::broker {

/// Lends an inspector to `use`. What one of its functions has thrown leaves here.
/// @param request  null for a scrape. Thread: any that may block on the disk
void inspect(const Services& s, const Request* request, const InspectorUser& use);

}  // namespace tenon::broker

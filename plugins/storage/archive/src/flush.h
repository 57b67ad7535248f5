// An operator's request to upload everything now, as before a planned move.
#pragma once

#include "service.h"

#include "tenon/feature/exchange.h"

namespace tenon::archive {

/// Does not wait. The caller begins with the field flush=0, and repeats the request with the values
/// of flush and flushEnd from the last response until that says done. Thread: a worker.
feature::Reply flush(Service& service, const proto::CommandView& request);

}  // namespace tenon::archive

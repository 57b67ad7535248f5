// Retention deletes a segment's checksums before the segment. So checksums without their segment prove
// that it was lost, and they tell a sound copy from another.
#pragma once

#include "base/options.h"

#include "tenon/base/result.h"
#include "tenon/store/host_services.h"

namespace tenon::store_file {

/// Puts zeros in place of what is missing of such segments, but for the newest. That makes the loss
/// damage, which readers do not skip and other brokers repair. Before the store's files are opened.
Result<> replace_lost_segments(const Options& options, const store::HostServices& host);

}  // namespace tenon::store_file

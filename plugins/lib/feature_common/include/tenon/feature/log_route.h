// A plug-in file has its own copy of tenon/base/log.h, whose lines would go to stderr. These send them
// to the log service of a live instance. Where the feature is linked into the host they do nothing.
#pragma once

#include "tenon/plugin/host.hpp"

namespace tenon::feature {

void route_log_to(const plugin::Host& host);
void end_log_route(const plugin::Host& host) noexcept;

}  // namespace tenon::feature

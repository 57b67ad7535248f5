// What tools and monitoring learn. Nothing here makes a request to the bucket.
#pragma once

#include "service.h"

#include "tenon/plugin/findings.hpp"

namespace tenon::archive {

/// The body of the response to kGetRetention. @param topic  empty for all that have a policy
std::string retention_report(const Service& service, std::string_view topic);
void put_findings(const Service& service, const plugin::FindingSink& out);
void put_metrics(const Service& service, const tenon_metric_sink& out);
/// Why the archive needs an operator; empty if it does not.
std::string problem_report(const Service& service);

}  // namespace tenon::archive

// The CPU time of each thread of this process. One busy thread can limit a server with idle cores.
#pragma once

#include <map>
#include <string>

namespace tenon::service_http {

/// Returns seconds by name. The second thread of a name is called "name#2", and so on.
std::map<std::string, double> thread_cpu_seconds();

}  // namespace tenon::service_http

#include "tenon/feature/log_route.h"

#include "tenon/base/log.h"

#include <mutex>
#include <vector>

#include <dlfcn.h>

namespace tenon::feature {
namespace {

class HostSink final : public LogSink {
 public:
  void add(const plugin::Host& host) {
    const std::scoped_lock lock(mutex_);
    hosts_.push_back(&host);
  }
  void remove(const plugin::Host& host) noexcept {
    const std::scoped_lock lock(mutex_);
    std::erase(hosts_, &host);
  }

  bool enabled(LogLevel level, std::string_view /*component*/) noexcept override {
    const std::scoped_lock lock(mutex_);
    return !hosts_.empty() && hosts_.back()->log_enabled(static_cast<std::int32_t>(level));
  }
  void write(LogLevel level,
             std::string_view /*component*/,
             std::string_view text,
             const SourceLocation& /*where*/) noexcept override {
    const std::scoped_lock lock(mutex_);
    if (!hosts_.empty()) {
      hosts_.back()->log(static_cast<std::int32_t>(level), text);
    }
  }

 private:
  std::mutex mutex_{};
  std::vector<const plugin::Host*> hosts_{};
};

HostSink& host_sink() {
  static HostSink sink;
  return sink;
}

bool is_linked_into(const plugin::Host& host) {
  Dl_info ours{};
  Dl_info theirs{};
  return ::dladdr(reinterpret_cast<const void*>(&set_log_sink), &ours) == 0 ||
         ::dladdr(reinterpret_cast<const void*>(host.log_api.write), &theirs) == 0 ||
         ours.dli_fbase == theirs.dli_fbase;
}

}  // namespace

void route_log_to(const plugin::Host& host) {
  if (!is_linked_into(host)) {
    host_sink().add(host);
    set_log_sink(&host_sink());
  }
}

void end_log_route(const plugin::Host& host) noexcept {
  host_sink().remove(host);
}

}  // namespace tenon::feature

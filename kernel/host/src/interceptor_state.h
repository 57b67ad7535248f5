// Reads and writes the state of one interceptor, so that its failure never passes for an empty or an
// unchanged state.
#pragma once

#include "tenon/host/call.h"
#include "tenon/host/pairs.h"
#include "tenon/host/plugin_registry.h"

#include <atomic>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::host {

/// Thread: any.
class InterceptorState {
 public:
  explicit InterceptorState(const Interface<tenon_interceptor>& api)
      : api_(api) {}

  /// It also grows with each failure, so that whoever has relied on the state asks again.
  std::uint64_t version() noexcept {
    const Call call(api_.meter->plugin(), "state_version", kRequestBudget);
    const std::uint64_t told = api_->state_version(api_.self);
    if (call.failed()) {
      return last_version_ + ++failures_;
    }
    if (told > last_version_) {
      last_version_ = told;
    }
    return told + failures_;
  }

  Result<std::string> read() {
    std::string state;
    auto put = [&](std::string_view key, std::string_view value) {
      if (key.empty()) {
        state = value;
      }
    };
    const tenon_sink sink = pair_sink(put);
    const std::scoped_lock lock(mutex_);
    const Call call(api_.meter, "export_state");
    api_->export_state(api_.self, &sink);
    if (call.failed()) {
      ++failures_;
      return Error{Errc::kInternal,
                   std::string(api_.meter->plugin()) +
                       " cannot export its state: " + api_.meter->failures().reason};
    }
    last_ = state;
    return state;
  }

  std::string read_or_last() {
    auto state = read();
    const std::scoped_lock lock(mutex_);
    return state ? std::move(state).value() : std::string(last_);
  }

  Result<> write(std::string_view state) {
    ErrorBuffer error;
    const Call call(api_.meter, "import_state");
    const tenon_status status = api_->import_state(api_.self, abi_bytes(state), error.raw());
    if (call.result(status, error.raw()) < 0) {
      return error.make_error(status, api_.meter->plugin());
    }
    const std::scoped_lock lock(mutex_);
    last_ = state;
    return ok();
  }

  Result<> copy_to(InterceptorState& successor) {
    TENON_TRY(const std::string state, read());
    return successor.write(state);
  }

 private:
  const Interface<tenon_interceptor> api_;
  std::atomic<std::uint64_t> last_version_{0};
  std::atomic<std::uint64_t> failures_{0};
  std::mutex mutex_{};
  std::string last_{};
};

}  // namespace tenon::host

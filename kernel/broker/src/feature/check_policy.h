// The plug-in of [txn_check], behind a table that stays the same when it is replaced.
#pragma once

#include "tenon/abi/plugin.h"
#include "tenon/base/result.h"
#include "tenon/host/plugin_registry.h"

#include <atomic>
#include <cstdint>
#include <shared_mutex>

namespace tenon::broker {

/// Thread: as each function says.
class CheckPolicy {
 public:
  /// From now on asks this active instance, or nobody; waits for calls into the earlier one.
  /// Thread: any that holds no ControlScope.
  Result<> use(host::Instance* instance);
  /// Grows with each use(). Thread: any.
  std::uint64_t version() const noexcept { return version_.load(); }

  /// While it is set, next_round does not wait for [control], which whoever resigns may hold.
  void set_resigning(bool on) noexcept;

  /// What features get as tenon_host_feature.check; its `self` is this object.
  static const tenon_txn_check& table() noexcept;

 private:
  /// What the plug-in says, between one second and one hour from now.
  std::int64_t next_round(std::int64_t now_ms);
  /// Runs `call` on a worker's behalf, unless there is no plug-in.
  template <class R, class Call>
  R forward(const char* function, R without, const Call& call);
  /// TENON_INTERNAL: the plug-in has failed, and the verdicts mean nothing.
  tenon_status ask(const tenon_txn_round* round,
                   const tenon_half* halves,
                   std::size_t stride,
                   std::size_t n,
                   tenon_half_verdict* out,
                   std::size_t out_stride);

  std::atomic<bool> resigning_{false};
  std::shared_mutex mutex_{};
  std::atomic<std::uint64_t> version_{0};
  const host::Instance* instance_ = nullptr;
  host::Interface<tenon_txn_check> check_{};
};

}  // namespace tenon::broker

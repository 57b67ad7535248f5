// Tells the operator when sends wait for the disk for longer than their clients wait for a response.
#pragma once

#include "tenon/plugin/findings.hpp"
#include "tenon/store/host_services.h"

#include <atomic>
#include <cstdint>

namespace tenon::store_file {

/// Thread: began() and ended() the flusher's, the rest any.
class SyncDelay {
 public:
  explicit SyncDelay(const store::HostServices& host)
      : host_(host) {}

  /// Until this is called, a slow sync delays no send and is not reported.
  void expect_sends_to_wait() noexcept { sends_wait_.store(true, std::memory_order_relaxed); }
  /// Around a sync that somebody has asked for.
  void began(std::uint64_t now_ns) noexcept;
  /// @param served  it has brought to the disk what it was to
  /// @param more  another one is asked for already
  void ended(bool served, bool more);
  /// @param append_ms  how long an append has been running, which only the disk can hold up
  void list_findings(const plugin::FindingSink& out, std::int64_t append_ms, bool is_replica);

 private:
  std::uint64_t sync_wait_ns(std::uint64_t now_ns) const noexcept;
  void note_wait(std::uint64_t wait_ns, std::uint64_t now_ns);

  const store::HostServices host_;
  std::atomic<bool> sends_wait_{false};
  std::uint64_t began_ns_ = 0;
  std::atomic<std::uint64_t> waiting_since_ns_{0};  ///< 0: nobody waits
  std::atomic<std::uint64_t> slow_wait_ns_{0};      ///< the last wait that was too long
  std::atomic<std::uint64_t> reported_until_ns_{0};
};

}  // namespace tenon::store_file

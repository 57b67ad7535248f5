// Marks the time that a thread spends in a plug-in: for statistics, and to name one that crashes or
// hangs (see watchdog.h).
#pragma once

#include "tenon/abi/types.h"

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>

namespace tenon::host {

/// A copy that lasts as long as the process, so that a signal handler may read it. Thread: any.
const char* lasting_text(std::string_view text);

struct CallTotals {
  std::uint64_t calls = 0;
  std::uint64_t errors = 0;   ///< refusals and failures
  std::uint64_t time_ns = 0;  ///< an estimate: fast calls are sampled
};

/// The calls that could not do their work, unlike those that refuse. The rest describes the last one.
struct CallFailures {
  std::uint64_t count = 0;
  std::string function{};
  std::string reason{};
  std::chrono::steady_clock::time_point at{};
};

/// Counts the calls of one instance. Thread: any.
class CallMeter {
 public:
  explicit CallMeter(std::string_view plugin_id)
      : plugin_(lasting_text(plugin_id)) {}

  const char* plugin() const noexcept { return plugin_; }
  CallTotals totals() const noexcept;
  CallFailures failures() const;
  /// Counts and logs a failure, and marks this thread's Call into the plug-in as failed.
  /// @param function  empty: that of the Call
  void note_failure(std::string_view function, std::string_view reason) noexcept;

 private:
  friend class Call;
  /// Threads count in different cache lines.
  struct alignas(64) Shard {
    std::atomic<std::uint64_t> calls{0};
    std::atomic<std::uint64_t> errors{0};
    std::atomic<std::uint64_t> time_ns{0};
    std::atomic<bool> slow{false};  ///< the call that was timed last
  };

  const char* const plugin_;
  std::array<Shard, 8> shards_{};
  mutable std::mutex failures_mutex_{};
  CallFailures failures_{};
};

/// How long a call may take before it is reported.
using Budget = std::chrono::seconds;
inline constexpr Budget kRequestBudget{1};
inline constexpr Budget kControlBudget{10};
inline constexpr Budget kNoBudget{0};

struct ThreadCalls;

/// Lives as long as one call into a plug-in; may be nested. Takes no lock, and reads the clock only
/// for a sample of the fast calls. `function` is a literal. Thread: its own.
class Call {
 public:
  /// On behalf of a request: counted. Does nothing without a meter.
  Call(CallMeter* meter, const char* function) noexcept;
  /// Of the life cycle or of a task: not counted. @param plugin  from lasting_text()
  Call(const char* plugin, const char* function, Budget budget) noexcept;
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  /// Counts an error, and returns the status. TENON_INTERNAL and TENON_NOMEM are failures.
  tenon_status result(tenon_status status, const tenon_error* error = nullptr) const noexcept {
    if (status < 0 && shard_ != nullptr) {
      count_error(status, error);
    }
    return status;
  }
  /// Whether the plug-in has failed in this call. Its answer then means nothing.
  bool failed() const noexcept { return failed_; }
  /// Notes a failure that the host has seen, unless the plug-in has reported one.
  void fail(std::string_view reason) const noexcept;

  struct Place {
    const char* plugin = nullptr;  ///< null: in no plug-in
    const char* function = nullptr;
    std::uint64_t number = 0;  ///< among the calls of its thread
    Budget budget{};
  };

 private:
  friend class CallMeter;
  void count_error(tenon_status status, const tenon_error* error) const noexcept;
  void enter(const char* plugin, const char* function, Budget budget) noexcept;

  CallMeter* meter_ = nullptr;
  const char* plugin_ = nullptr;
  const char* function_ = nullptr;
  const Call* enclosing_ = nullptr;
  mutable bool failed_ = false;
  ThreadCalls* thread_ = nullptr;  ///< null: nobody watches
  Place outer_{};
  CallMeter::Shard* shard_ = nullptr;
  std::uint64_t weight_ = 0;  ///< for how many calls the time of this one stands; 0 = not timed
  std::chrono::steady_clock::time_point began_{};
};

}  // namespace tenon::host

#include "tenon/host/watchdog.h"

#include "crash_report.h"
#include "thread_calls.h"

#include "tenon/base/log.h"

#include <chrono>
#include <map>

namespace tenon::host {
namespace {

constexpr std::chrono::milliseconds kWatchPeriod{250};

/// The call in which a thread was seen last. Time is counted in looks, so a process that was
/// suspended blames nobody.
class WatchedCall {
 public:
  void look(const Call::Place& now) {
    if (now.number != place_.number || now.plugin != place_.plugin) {
      if (reported_.count() > 0) {
        log_info("host",
                 "the slow call has ended plugin={} function={} ms={}",
                 place_.plugin,
                 place_.function,
                 running_.count());
      }
      place_ = now;
      running_ = reported_ = {};
      return;
    }
    if (now.plugin == nullptr || now.budget == kNoBudget) {
      return;
    }
    place_ = now;  // the first look may have met the thread halfway into the call
    running_ += kWatchPeriod;
    if (running_ >= now.budget && running_ >= 4 * reported_) {
      reported_ = running_;
      log_warn("host",
               "a call into a plug-in has not returned plugin={} function={} ms={}",
               now.plugin,
               now.function,
               running_.count());
    }
  }

 private:
  Call::Place place_{};
  std::chrono::milliseconds running_{};
  std::chrono::milliseconds reported_{};
};

}  // namespace

Watchdog::Watchdog(const std::filesystem::path& log_file) {
  record_calls();
  report_crashes(log_file);
  worker_.start("plugin-watchdog", [this] { run(); });
  forbid_exit(true);
}

Watchdog::~Watchdog() {
  forbid_exit(false);
}

void Watchdog::run() {
  std::map<const ThreadCalls*, WatchedCall> watched;
  while (worker_.sleep(kWatchPeriod)) {
    for (const ThreadCalls* thread = first_thread_calls(); thread != nullptr;
         thread = thread->next) {
      watched[thread].look(thread->place());
    }
  }
}

}  // namespace tenon::host

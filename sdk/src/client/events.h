// Takes events to the program's callback or to the log, and knows which servers respond.
#pragma once

#include "client/serial_worker.h"

#include "tenon/base/clock.h"
#include "tenon/base/locks.h"
#include "tenon/proto/command.h"
#include "tenon/sdk/events.h"
#include "tenon/sdk/statistics.h"

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

namespace tenon::sdk::detail {

/// Thread: any.
class Events {
 public:
  explicit Events(const Clock& clock)
      : clock_(clock) {}

  /// As Client::on_event().
  void set_callback(EventCallback callback);
  /// Never calls the callback itself, so the caller may hold locks.
  void report(Event event);

  /// What came of a heartbeat or a route query.
  void on_probe(const std::string& address, const Result<proto::Command>& response);
  /// The server has responded, or has failed to.
  void on_contact(const std::string& address, const Result<void>& contact);
  /// After a connection has ended: how soon to probe the server. Nothing if it is lost already or
  /// forgotten, or if a probe is planned.
  std::optional<std::chrono::milliseconds> plan_probe(const std::string& address);
  /// Of a server that no route names. A lost one stays for some minutes; then this returns false.
  bool forget(const std::string& address);
  bool is_denied_by(const std::string& address) const;
  std::vector<ServerStatistics> servers() const;

 private:
  bool is_repetition(const Event& event) TENON_REQUIRES(mutex_);
  void deliver();

  struct Server {
    bool reachable = true;
    bool denied = false;
    std::uint64_t lost_ns = 0;
    std::uint64_t probe_ns = 0;  ///< when the last planned probe is or was due
  };
  using Subject = std::tuple<EventKind, std::string, std::string, std::string>;

  const Clock& clock_;
  std::recursive_mutex calling_;  ///< held while the callback runs, which may replace itself
  mutable Mutex mutex_;
  std::shared_ptr<const EventCallback> callback_ TENON_GUARDED_BY(mutex_);
  std::deque<Event> waiting_ TENON_GUARDED_BY(mutex_);
  /// of failures that may last
  std::map<Subject, std::uint64_t> last_seen_ns_ TENON_GUARDED_BY(mutex_);
  std::map<std::string, Server> servers_ TENON_GUARDED_BY(mutex_);
  SerialWorker worker_;  ///< the last member: it is joined first
};

}  // namespace tenon::sdk::detail

// Keeps the history of the whole cluster. Each node reads all masters itself, so its charts outlast
// their restarts and fail-overs.
#pragma once

#include "history.h"
#include "known_brokers.h"
#include "readings.h"

#include "tenon/base/periodic_worker.h"
#include "tenon/proto/json.h"

#include <chrono>
#include <cstddef>
#include <map>
#include <mutex>
#include <set>
#include <string>

namespace tenon::service_http {

/// Thread: start() and stop() one, the others any.
class Recorder {
 public:
  /// @param max_bytes  0: it keeps nothing
  Recorder(const plugin::Host& host,
           const BrokerApi& api,
           KnownBrokers& known,
           std::chrono::milliseconds interval,
           std::size_t max_bytes)
      : link_(host, api, {}),
        known_(known),
        enabled_(max_bytes > 0),
        history_(interval.count(), max_bytes) {}

  void start();
  void stop() { worker_.stop(); }

  /// Whether figures of this broker group have gone into the history.
  bool has_read(const std::string& broker) const;
  /// The members "step_ms", "points" and "warnings" of an open object.
  void write(proto::JsonWriter& out, const Subject& subject, History::Span span) const;

 private:
  struct Problem {
    Error error{};
    std::chrono::steady_clock::time_point ask_again{};
  };
  Result<Reading> read(const ops::Broker& broker);
  void record(std::int64_t now_ms);

  const BrokerLink link_;
  KnownBrokers& known_;
  const bool enabled_;
  std::map<std::string, Readings> readings_{};  ///< its own thread only
  mutable std::mutex mutex_{};
  History history_;
  std::set<std::string> read_{};
  std::map<std::string, Problem> problems_{};  ///< of the last round
  PeriodicWorker worker_{};
};

}  // namespace tenon::service_http

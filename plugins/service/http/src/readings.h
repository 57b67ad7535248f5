// The counters and levels of a broker group's master at one moment, and the samples that two such
// readings of each broker group give.
#pragma once

#include "broker_link.h"
#include "history.h"

#include <chrono>
#include <map>
#include <optional>
#include <string>

namespace tenon::service_http {

struct Reading {
  struct Row {
    double in = 0;  ///< a counter, like the next
    double out = 0;
    double lag = 0;
  };
  std::chrono::steady_clock::time_point time = std::chrono::steady_clock::now();
  double start_time = 0;     ///< counters begin anew with another process
  bool lacks_rates = false;  ///< the broker has not counted what some consumer groups have got
  double log_bytes = 0;
  std::map<double, double> sends{};  ///< how many took up to so many milliseconds
  std::map<Subject, Row> rows{};     ///< without the system's own
};

// Both give kNotLeader for a replica.
/// From this node's metrics, so that a lone broker needs no account.
Result<Reading> read_own_node(const BrokerLink& link);
/// From GET_SUMMARY, with this node's [peer] account.
Result<Reading> read_other_node(const BrokerLink& link, const std::string& address);

/// Of one broker group.
struct Readings {
  std::optional<Reading> last{};
  bool current = false;             ///< `last` is of this round
  std::optional<Reading> before{};  ///< of the same process, in the round before
};
std::map<Subject, Samples> samples_of(const std::map<std::string, Readings>& brokers);

}  // namespace tenon::service_http

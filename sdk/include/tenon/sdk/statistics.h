// A snapshot of what a client has done and where it stands.
#pragma once

#include "tenon/sdk/message.h"

#include <array>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tenon::sdk {

/// The upper bounds of ProducerStatistics::latency_at_most.
inline constexpr std::array<std::chrono::milliseconds, 8> kLatencyBounds{
    std::chrono::milliseconds(1),
    std::chrono::milliseconds(5),
    std::chrono::milliseconds(10),
    std::chrono::milliseconds(50),
    std::chrono::milliseconds(100),
    std::chrono::milliseconds(500),
    std::chrono::milliseconds(1'000),
    std::chrono::milliseconds(5'000)};

struct ProducerStatistics {
  std::string group{};
  std::uint64_t messages = 0;  ///< stored; one-way: written
  std::uint64_t bytes = 0;     ///< of their bodies as sent, so after compression
  /// Sends that ended with an error, after their retries. A send_batch() is one send. Those that the
  /// application cancelled are left out.
  std::uint64_t errors = 0;
  std::chrono::microseconds latency_sum{0};  ///< of `messages`, from the call to the response
  /// How many of `messages` took at most each of kLatencyBounds.
  std::array<std::uint64_t, kLatencyBounds.size()> latency_at_most{};
  std::uint64_t in_flight = 0;  ///< sends without a response yet
  std::uint64_t in_flight_bytes = 0;
};

/// A queue that a push or pull consumer of the client owns.
struct QueueStatistics {
  std::string group{};
  Queue queue{};
  std::uint64_t cached = 0;  ///< messages that are fetched, and not finished or polled
  std::uint64_t cached_bytes = 0;
  /// Messages from the oldest of those to the end of the queue. Empty if the broker did not tell.
  std::optional<std::int64_t> lag{};
};

/// A broker or name server, as the connections to it show it.
struct ServerStatistics {
  std::string address{};
  bool reachable = false;
  bool denied = false;  ///< it responded, and rejected the account
};

struct Statistics {
  std::vector<ProducerStatistics> producers{};
  std::vector<QueueStatistics> queues{};
  std::vector<ServerStatistics> servers{};
};

}  // namespace tenon::sdk

// The broker shares a topic's queues among the members of a group that do not do so themselves
// (Java's setClientRebalance(false)): requests 400 to 402.
#pragma once

#include "ignored_allocators.h"
#include "request_modes.h"
#include "strategies.h"

#include "tenon/feature/broker.h"
#include "tenon/feature/exchange.h"
#include "tenon/proto/json.h"

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::pop {

/// Thread: any that may block.
class Assignment {
 public:
  /// Declares its claims, so it belongs into attach.
  Assignment(plugin::Host& host, feature::Broker& broker);

  static bool serves(std::int32_t code) noexcept;
  tenon_status serve(tenon_exchange& exchange);
  RequestModes& modes() noexcept { return modes_; }
  const Strategies& strategies() const noexcept { return strategies_; }
  void list_findings(const plugin::FindingSink& out) const;

 private:
  /// Readable queues by broker name.
  using QueueCounts = std::map<std::string, std::int32_t>;
  struct Route {
    std::uint64_t asked_ns = 0;
    QueueCounts counts{};
  };

  feature::Reply assign(const proto::JsonNode& request);
  feature::Reply set_mode(const proto::JsonNode& request);
  /// The last known ones while no name server responds.
  std::optional<QueueCounts> queues_of(const std::string& topic);
  Result<QueueCounts> ask_for_queues(std::string_view topic) const;
  std::vector<std::string> members_of(std::string_view group) const;

  feature::Broker& broker_;
  RequestModes modes_;
  Strategies strategies_;
  mutable IgnoredAllocators ignored_;
  std::mutex mutex_{};
  std::map<std::string, Route> routes_{};
  std::uint64_t ask_from_ns_ = 0;  ///< name servers that hang must not hold every worker
};

}  // namespace tenon::pop

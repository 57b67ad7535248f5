// The cluster as the commands see it: the SDK's Admin for the name servers, and the way to the brokers
// for the jobs of tenon::ops.
#pragma once

#include "remote/access.h"
#include "remote/explain.h"
#include "remote/link.h"

#include "tenon/ops/cluster.h"
#include "tenon/ops/roster.h"
#include "tenon/sdk/admin.h"

#include <chrono>
#include <optional>
#include <string>
#include <utility>

namespace tenon::app {

/// The value, or the end of the command as by fail().
template <class T>
T must(Result<T> result) {
  if (result.has_error()) {
    fail(sdk::Errc::kBadAnswer, result.error().detail);
  }
  return std::move(result).value();
}

sdk::Error to_sdk_error(const ops::Failure& failure);

template <class T>
T must(ops::Result<T> result) {
  if (result.has_error()) {
    throw sdk::ResultError(to_sdk_error(result.error()));
  }
  return std::move(result).value();
}

/// Every call blocks. Those that return no Result throw sdk::ResultError, which main() reports.
/// Thread: one; as a Transport, any.
class Cluster final : public ops::Transport {
 public:
  Cluster(sdk::Client client, const Access& access);

  sdk::Admin& admin() { return admin_; }

  /// The named cluster, or the only one there is.
  std::string choose(const std::string& wanted);
  /// nullopt if the topic does not exist.
  std::optional<sdk::RouteInfo> find_route(const std::string& topic);

  // The results must not outlive this object.
  ops::CallNode node_caller();
  ops::Registrations registrations(const std::string& cluster = {});
  /// @param cluster  empty: of all clusters
  ops::Cluster registered_brokers(const std::string& cluster = {});
  // These two add the broker groups that are down, each of which may have the topic.
  ops::Cluster brokers(const std::string& cluster = {});
  ops::Cluster brokers_of_topic(const std::string& topic, const std::string& cluster = {});
  ops::Cluster brokers_at(std::vector<ops::Broker> masters) { return {*this, std::move(masters)}; }

 private:
  ops::Cluster with_absent(const ops::Cluster& present, const std::vector<sdk::BrokerInfo>& all);
  ops::Cluster among(const std::vector<sdk::BrokerInfo>& brokers, const std::string& cluster);
  ops::Result<proto::Command> call(const ops::Broker& broker, proto::Command request) override;
  ops::Result<std::vector<proto::Command>> pipeline(const ops::Broker& broker,
                                                    std::vector<proto::Command> requests) override;
  ops::Result<std::optional<proto::TopicRoute>> route(const std::string& topic) override;
  ops::Result<> delete_route(const proto::KvTable& fields) override;

  const Access access_;
  sdk::Client client_;
  sdk::Admin admin_;
  BrokerLink link_;
  // Commands that poll do not ask every node each time.
  std::vector<ops::Node> asked_nodes_{};
  std::vector<ops::Node> absent_{};
  std::chrono::steady_clock::time_point ask_again_at_{};
};

}  // namespace tenon::app

// Brokers, topics and their queues as registered, and what is derived from them (spec: broker §21,
// remoting §8). Pure: no sockets, no locks, time from a Clock.
//
// | table    | key → value                                                             |
// |----------|-------------------------------------------------------------------------|
// | topics   | topic → broker name → queue data                                        |
// | brokers  | broker name → cluster, id → address, topics deleted by an administrator |
// | clusters | cluster → broker names                                                  |
// | live     | address → last sign of life, DataVersion, connection, HA address        |
#pragma once

#include "tenon/base/clock.h"
#include "tenon/namesrv/name_server.h"
#include "tenon/proto/bodies.h"

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::namesrv {

/// A connection as the table knows it; 0 is none. A later one has a higher number.
using ConnectionId = std::uint64_t;

struct BrokerKey {
  std::string cluster{};
  std::string name{};
  std::string address{};
  std::int64_t id = 0;
};

/// What a broker registers besides its own address; empty: none.
struct MoreAddresses {
  std::string outside{};
  std::string group{};
  std::string outside_group{};
  std::int64_t own_id = 0;  ///< of a master beside a group address; 0: any
};

/// Which addresses a requester is told.
struct Viewpoint {
  bool outside = false;
  bool nodes_only = false;  ///< no group address, unless the nodes cannot be reached without it
};

struct Registration {
  BrokerKey broker{};
  std::string ha_address{};
  const proto::TopicTable* topics = nullptr;  ///< with the DataVersion
  ConnectionId connection = 0;
  std::int64_t timeout_ms = 0;  ///< of this broker; 0 = the server's
  MoreAddresses more{};
  bool stands_in = false;  ///< a slave offers its topics for want of a master
};

enum class Admission : std::uint8_t {
  kTaken,
  kDeposed,         ///< a claim of id 0 with an outdated epoch; ignored
  kSuperseded,      ///< the address has registered over a newer connection since; ignored
  kTooManyBrokers,  ///< nothing was taken
  kTooManyTopics,   ///< the broker was taken, and of its new topics those that fit
};

/// The outcome of a registration. The addresses are those of the master, for a slave or a deposed
/// master; empty if there is none.
struct MasterInfo {
  std::string address{};
  std::string ha_address{};
  std::int64_t epoch = 0;    ///< the highest that a broker of the name has told
  std::int64_t free_id = 0;  ///< for a deposed master
  Admission admission = Admission::kTaken;
};

struct RouteLimits {
  std::size_t brokers_max = 10'000;                ///< addresses
  std::size_t bytes_max = std::size_t{256} << 20;  ///< estimated memory of topics and their queues
};

enum class UnitFilter : std::uint8_t { kUnit, kUnitSub, kUnitSubNotUnit };

class RouteTable {
 public:
  RouteTable(const Clock& clock, std::int64_t broker_timeout_ms, RouteLimits limits = {})
      : clock_(clock),
        timeout_ms_(broker_timeout_ms),
        limits_(limits) {}

  MasterInfo register_broker(const Registration& r);
  /// Removes the address, under whichever id it is: the id may belong to a replacement by now.
  /// @return false if it is unknown, or has registered over a newer connection than this one
  bool unregister_broker(const BrokerKey& broker, ConnectionId connection = 0);
  /// Drops the brokers that registered over this connection. Returns their addresses.
  std::vector<std::string> connection_closed(ConnectionId connection);
  /// Drops the brokers without a sign of life for too long; their connections are to be closed.
  std::vector<ConnectionId> drop_silent(std::vector<std::string>* addresses = nullptr);

  /// Whether the address is registered under this name and id.
  bool holds(const BrokerKey& key) const;
  /// Compares with the stored version of an address. An equal one is a sign of life.
  bool is_changed(std::string_view address, const proto::DataVersion& version);
  std::optional<proto::DataVersion> version_of(std::string_view address) const;
  /// A sign of life without a registration (5.x heartbeat).
  void refresh(std::string_view address);

  /// nullopt: unknown topic, or no broker of it is left.
  std::optional<proto::TopicRoute> route(std::string_view topic, Viewpoint from = {}) const;
  proto::ClusterInfo cluster_info(Viewpoint from = {}) const;
  /// For brokers: each node under its own address.
  proto::BrokerData member_group(std::string_view cluster, std::string_view broker_name) const;
  proto::TopicList all_topics() const;
  proto::TopicList topics_of_cluster(std::string_view cluster) const;
  proto::TopicList system_topics(Viewpoint from = {}) const;
  proto::TopicList unit_topics(UnitFilter filter) const;

  /// Clears the write bit of all queues of a broker name. Returns the number of topics.
  int wipe_write_permission(std::string_view broker_name);
  /// Sets their permission to read and write, whatever it was.
  int add_write_permission(std::string_view broker_name);
  /// @param cluster  empty: on all brokers
  /// @param names  one on each line; if there are any, on these brokers, whatever the cluster
  void delete_topic(std::string_view topic, std::string_view cluster, std::string_view names = {});
  /// Adds queues on brokers that are known (217). @return false if some did not fit
  bool register_topic(std::string_view topic, const std::vector<proto::QueueData>& queues);

  /// Fills in groups, topics and bytes.
  void measure(Statistics& out) const;
  std::size_t live_count() const noexcept { return live_.size(); }
  const RouteLimits& limits() const noexcept { return limits_; }

 private:
  struct Broker {
    std::string cluster{};
    std::map<std::int64_t, std::string> addresses{};
    std::set<std::string, std::less<>> deleted{};  ///< topics taken away here by 216
    std::int64_t epoch = 0;  ///< the highest stateVersion told under this name
    std::optional<std::int64_t> master_left_ms{};
    bool had_master = false;
    bool had_stand_in = false;
  };
  struct Live {
    std::int64_t last_ms = 0;
    std::int64_t timeout_ms = 0;
    proto::DataVersion version{};
    ConnectionId connection = 0;
    std::string ha_address{};
    std::string name{};
    MoreAddresses more{};
  };
  using Queues = std::map<std::string, proto::QueueData, std::less<>>;  ///< by broker name

  std::map<std::int64_t, std::string> addresses_of(const Broker& broker, Viewpoint from) const;
  bool remove_address(Broker& broker, const std::string& address);
  bool superseded(const BrokerKey& key, ConnectionId connection) const;
  MasterInfo master_of(const Broker& broker) const;
  MasterInfo depose(const BrokerKey& key, const Broker& broker);
  bool assign_id(Broker& broker, const BrokerKey& key);
  bool take_topics(Broker& broker, const Registration& r, bool changed);
  bool put_queues(Broker& broker, std::string_view topic, proto::QueueData queues);
  void drop_address(const std::string& address);
  void drop_queues_of(const std::string& name);
  void drop_broker_if_empty(const std::string& name);
  template <class F>
  int for_queues_of(std::string_view broker_name, F f);

  const Clock& clock_;
  const std::int64_t timeout_ms_;
  const RouteLimits limits_;
  std::size_t bytes_ = 0;        ///< counted against limits_.bytes_max
  std::size_t memberships_ = 0;  ///< names in clusters_; a name may be in several clusters
  std::map<std::string, Queues, std::less<>> topics_{};
  std::map<std::string, Broker, std::less<>> brokers_{};
  std::map<std::string, std::set<std::string>, std::less<>> clusters_{};
  std::map<std::string, Live, std::less<>> live_{};
};

}  // namespace tenon::namesrv

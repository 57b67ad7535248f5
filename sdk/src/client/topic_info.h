// What a route means for us: queues to send to, queues to read from (spec: client §2.4 to §2.6).
#pragma once

#include "tenon/proto/bodies.h"
#include "tenon/sdk/message.h"

#include <cstdint>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::sdk {

struct TopicInfo {
  struct Broker {
    std::string name{};
    std::string master{};     ///< "host:port", empty if the route has none
    bool replicated = false;  ///< it has slaves, or had some
    std::string cluster{};
    bool absent = false;  ///< it has left the route, and is expected back
  };
  struct PublishQueue {
    std::uint32_t broker = 0;  ///< index into brokers
    std::int32_t id = 0;
    friend bool operator==(const PublishQueue&, const PublishQueue&) = default;
  };
  std::string topic{};
  proto::TopicRoute route{};
  std::vector<Broker> brokers{};  ///< those of the route, then the absent ones
  std::vector<PublishQueue> publish{};
  /// What a sharding key or the program chooses from: `publish`, with the queues of broker groups
  /// that are down. Without them most keys would move, and overtake their earlier messages.
  std::vector<PublishQueue> keyed{};
  std::vector<Queue> subscribe{};  ///< sorted
  bool from_template =
      false;                ///< the topic does not exist yet, this is the route it will be made by
  bool masterless = false;  ///< some broker has slaves only, or has just left the route

  Queue queue_of(PublishQueue queue) const { return {topic, brokers[queue.broker].name, queue.id}; }
  Queue queue_at(std::size_t index) const { return queue_of(publish[index]); }
  bool has_absent_broker() const noexcept { return !brokers.empty() && brokers.back().absent; }
  const Broker* broker(std::string_view name) const noexcept;
};
using TopicInfoPtr = std::shared_ptr<const TopicInfo>;

TopicInfo make_topic_info(std::string topic, proto::TopicRoute route);

/// Keeps in `keyed` the queues that a broker group had before it lost its master or left the route.
/// @param given_up  broker groups that will not return
void keep_keyed_queues(TopicInfo& info,
                       const TopicInfo& before,
                       const std::set<std::string>& given_up);

/// Route of a topic that does not exist yet, from the route of the topic it will be created like:
/// min(default_queues, read queues) queues per broker.
proto::TopicRoute route_from_template(proto::TopicRoute route, int default_queues);

/// Sorts what a name server may list in any order, so that equal routes compare equal.
void normalise(proto::TopicRoute& route);

}  // namespace tenon::sdk

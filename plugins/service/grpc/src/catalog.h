// Routes and types of topics, which are kept for some seconds, and the settings of groups.
#pragma once

#include "client.h"
#include "task.h"

#include <atomic>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace tenon::service_grpc {

/// The queues of a topic in one broker group. Those that may not be used are not counted.
struct BrokerQueues {
  std::string broker_name{};
  std::int32_t read_count = 0;
  std::int32_t write_count = 0;
  bool has_master = false;
};

struct Topic {
  const BrokerQueues* find(std::string_view broker_name) const noexcept;
  bool accepts(pb::MessageType message_type) const noexcept;

  std::string name{};
  std::vector<BrokerQueues> brokers{};  ///< by name
  std::string type{};                   ///< the attribute message.type
  std::vector<pb::MessageType> accepted{};
  bool by_key = false;          ///< compacted, and the key of a message chooses its queue
  std::int64_t key_queues = 0;  ///< of each broker group that get keys; 0: all
  /// For sends. A reloaded topic goes on with it.
  std::shared_ptr<std::atomic<std::uint64_t>> turn =
      std::make_shared<std::atomic<std::uint64_t>>(0);
};
using TopicPtr = std::shared_ptr<const Topic>;

struct Group {
  bool fifo = false;
  std::string lite_parent{};  ///< the attribute lite.bind.topic
  std::int32_t lite_quota = 2000;
  pb::RetryPolicy retry{};
};

/// @param json  a group's entry in subscriptionGroup.json; what it lacks has RocketMQ's default
Group read_group(std::string_view json);

/// All loops share them, so that each has the last route while the name servers are down. Thread: any.
class KnownTopics {
 public:
  TopicPtr find(const std::string& name) const;
  /// @param is_old  set for one caller, who loads it again
  TopicPtr use(const std::string& name, std::int64_t now_ms, bool& is_old);
  void put(const std::string& name, TopicPtr topic);
  void erase(const std::string& name);
  void forget_unused(std::int64_t now_ms);

 private:
  struct Entry {
    TopicPtr value{};
    std::int64_t asked_ms = 0;
  };

  mutable std::mutex mutex_{};
  std::unordered_map<std::string, Entry> topics_{};
};

/// Thread: that of one loop.
class Catalog {
 public:
  Catalog(Links& links, KnownTopics& topics, std::string own_broker);

  const std::string& own_broker() const noexcept { return own_broker_; }

  /// What is known, or null. What is old is loaded again in the background.
  TopicPtr known_topic(const Caller& caller, const std::string& name);

  /// Asks, which also shows whether the caller may use it. While the name servers do not respond,
  /// the last route stays. The arguments must live until the task ends.
  Task<Status> load_topic(const Caller& caller, const std::string& name, TopicPtr& out);
  /// @param topic  one that the group consumes, to find a broker that has the group; or null.
  ///               A new group is FIFO if the topic is.
  Task<Status> load_group(const Caller& caller,
                          const std::string& name,
                          const Topic* topic,
                          std::optional<Group>& out);
  /// Fails unless the topic has queues there.
  Task<Status> check_broker(const Caller& caller,
                            const std::string& topic,
                            std::string_view broker_name);

 private:
  Detached refresh_topic(Caller caller, std::string name);
  const std::string& broker_of(const Topic* topic) const;

  const std::string own_broker_;
  const std::shared_ptr<Link> name_server_;
  KnownTopics& topics_;
};

}  // namespace tenon::service_grpc

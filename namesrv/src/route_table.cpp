#include "route_table.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/proto/frame.h"

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace tenon::namesrv {
namespace {

/// So long a group address stays id 0 without a master: a client that asks during an election keeps
/// the response for 30 s. Afterwards consumers must turn to the slaves.
constexpr std::int64_t kElectionMs = 10'000;

/// Bits of topicSysFlag.
constexpr std::int32_t kFlagUnit = 1;
constexpr std::int32_t kFlagUnitSub = 2;

proto::QueueData queue_data(const std::string& broker_name, const proto::TopicConfig& c) {
  proto::QueueData q;
  q.broker_name = broker_name;
  q.read_queue_count = c.read_queue_count;
  q.write_queue_count = c.write_queue_count;
  q.perm = c.perm;
  q.sys_flag = c.sys_flag;
  return q;
}

/// Memory of a node of a map with its allocations, without the text of its names.
constexpr std::size_t kNodeBytes = 144;

std::size_t topic_bytes(std::string_view topic) {
  return kNodeBytes + topic.size();
}
std::size_t queues_bytes(std::string_view broker_name) {
  return kNodeBytes + 2 * broker_name.size();
}

/// A list that cannot be sent is given up before it has doubled the memory of the table.
class TopicLister {
 public:
  void add(const std::string& name) {
    bytes_ += name.size();
    if (bytes_ > proto::kFrameMaxBytes) {
      throw std::length_error("the list of topics is larger than the limit of a frame, 16 MiB");
    }
    list_.topics.push_back(name);
  }
  proto::TopicList take() { return std::move(list_); }

 private:
  proto::TopicList list_{};
  std::size_t bytes_ = 0;
};

}  // namespace

MasterInfo RouteTable::register_broker(const Registration& r) {
  const BrokerKey& key = r.broker;
  const proto::DataVersion version = r.topics != nullptr ? r.topics->version : proto::DataVersion{};
  if (superseded(key, r.connection)) {
    return {.admission = Admission::kSuperseded};
  }
  const auto known = live_.find(key.address);
  if (known == live_.end() && live_.size() >= limits_.brokers_max) {
    return {.admission = Admission::kTooManyBrokers};
  }
  if (!brokers_.contains(key.name) && brokers_.size() >= limits_.brokers_max) {
    return {.admission = Admission::kTooManyBrokers};
  }
  const bool changed = known == live_.end() || !(known->second.version == version);
  const auto [found, created] = brokers_.try_emplace(key.name);
  Broker& broker = found->second;
  if (created) {
    broker.cluster = key.cluster;
    broker.epoch = version.state_version;
  }
  if (key.id == 0 && version.state_version < broker.epoch) {
    return depose(key, broker);
  }
  if (created || memberships_ < limits_.brokers_max) {
    memberships_ += clusters_[key.cluster].insert(key.name).second ? 1U : 0U;
  }
  broker.epoch = std::max(broker.epoch, version.state_version);
  const bool first = assign_id(broker, key);
  live_[key.address] = {.last_ms = steady_ms(clock_),
                        .timeout_ms = r.timeout_ms > 0 ? r.timeout_ms : timeout_ms_,
                        .version = version,
                        .connection = r.connection,
                        .ha_address = r.ha_address,
                        .name = key.name,
                        .more = r.more};
  if (key.id != 0) {
    // Trap: a slave adds no topics unasked, even when it is alone (spec: broker §21.3).
    if (r.stands_in && !broker.had_master) {
      broker.had_stand_in = true;
      take_topics(broker, r, false);
    }
    return master_of(broker);
  }
  if (!std::exchange(broker.had_master, true) && broker.had_stand_in) {
    drop_queues_of(key.name);  // the slave may have missed a deletion
  }
  const bool all = take_topics(broker, r, changed || first);
  return {.epoch = broker.epoch, .admission = all ? Admission::kTaken : Admission::kTooManyTopics};
}

bool RouteTable::remove_address(Broker& broker, const std::string& address) {
  const auto found = std::ranges::find_if(
      broker.addresses, [&address](const auto& entry) { return entry.second == address; });
  if (found == broker.addresses.end()) {
    return false;
  }
  if (found->first == 0) {
    broker.master_left_ms = steady_ms(clock_);
  }
  broker.addresses.erase(found);
  return true;
}

/// A group address is id 0, and the master is then listed like a slave, so that consumers send their
/// heartbeats to whichever node leads next.
std::map<std::int64_t, std::string> RouteTable::addresses_of(const Broker& broker,
                                                             Viewpoint from) const {
  static const MoreAddresses kNone;
  const auto more_of = [this](const std::string& address) -> const MoreAddresses& {
    const auto live = live_.find(address);
    return live == live_.end() ? kNone : live->second.more;
  };
  std::map<std::int64_t, std::string> out;
  for (const auto& [id, address] : broker.addresses) {
    const MoreAddresses& more = more_of(address);
    if (from.outside && !more.outside.empty()) {
      out[id] = more.outside;
    } else if (!from.outside || more.outside_group.empty()) {
      out[id] = address;
    }
  }
  if (broker.addresses.empty() || (from.nodes_only && !out.empty())) {
    return out;
  }
  const auto& [first_id, first_address] = *broker.addresses.begin();  // the master, if there is one
  const MoreAddresses& more = more_of(first_address);
  const bool has_outside = !more.outside.empty() || !more.outside_group.empty();
  const std::string& group = from.outside && has_outside ? more.outside_group : more.group;
  const bool electing =
      broker.master_left_ms && steady_ms(clock_) - *broker.master_left_ms < kElectionMs;
  if (group.empty() || (first_id != 0 && !electing && !out.empty())) {
    return out;
  }
  if (auto master = out.extract(0)) {
    master.key() = std::max<std::int64_t>(more.own_id, 1);
    while (out.contains(master.key())) {
      ++master.key();
    }
    out.insert(std::move(master));
  }
  out[0] = group;
  return out;
}

bool RouteTable::superseded(const BrokerKey& key, ConnectionId connection) const {
  const auto live = live_.find(key.address);
  return connection != 0 && live != live_.end() && live->second.name == key.name &&
         live->second.connection > connection;
}

MasterInfo RouteTable::master_of(const Broker& broker) const {
  MasterInfo master{.epoch = broker.epoch};
  if (const auto at = broker.addresses.find(0); at != broker.addresses.end()) {
    if (const auto alive = live_.find(at->second); alive != live_.end()) {
      master.address = at->second;
      master.ha_address = alive->second.ha_address;
    }
  }
  return master;
}

/// A claimant that still holds id 0 loses it: one of its replicas knows of a later master.
MasterInfo RouteTable::depose(const BrokerKey& key, const Broker& broker) {
  MasterInfo master = master_of(broker);
  master.admission = Admission::kDeposed;
  master.free_id = 1;
  for (const auto& [id, address] : broker.addresses) {
    if (id == master.free_id && address != key.address) {
      ++master.free_id;
    }
  }
  if (master.address == key.address) {
    master.address.clear();
    master.ha_address.clear();
    unregister_broker(key);
  }
  return master;
}

/// Takes the address from the id that it had, and the id from the address that had it.
/// @return whether this is news
bool RouteTable::assign_id(Broker& broker, const BrokerKey& key) {
  std::string& holder = broker.addresses[key.id];
  if (holder == key.address) {
    return false;
  }
  remove_address(broker, key.address);
  if (const auto old = live_.find(holder); old != live_.end() && old->second.name == key.name) {
    live_.erase(old);
  }
  holder = key.address;
  return true;
}

/// A changed version overwrites what the body contains. With an unchanged one, topics are added that
/// are not known here, unless an administrator took them away: a broker that registers one new topic
/// with the version of its whole table must not hide the other topics from a name server that was
/// started since.
/// Trap: topics missing in the body stay (spec: remoting §8.1).
bool RouteTable::take_topics(Broker& broker, const Registration& r, bool changed) {
  if (r.topics == nullptr) {
    return true;
  }
  bool all = true;
  for (const auto& [name, config] : r.topics->topics) {
    if (!changed) {
      const auto topic = topics_.find(name);
      const bool known =
          topic != topics_.end() && topic->second.find(r.broker.name) != topic->second.end();
      if (known || broker.deleted.contains(name)) {
        continue;
      }
    }
    all = put_queues(broker, name, queue_data(r.broker.name, config)) && all;
  }
  return all;
}

/// @return false if they are new and there is no room
bool RouteTable::put_queues(Broker& broker, std::string_view topic, proto::QueueData queues) {
  auto found = topics_.find(topic);
  const bool new_topic = found == topics_.end();
  if (new_topic || !found->second.contains(queues.broker_name)) {
    const std::size_t more =
        (new_topic ? topic_bytes(topic) : 0) + queues_bytes(queues.broker_name);
    if (bytes_ + more > limits_.bytes_max) {
      return false;
    }
    bytes_ += more;
  }
  if (new_topic) {
    found = topics_.emplace(topic, Queues{}).first;
  }
  proto::QueueData& entry = found->second[queues.broker_name];
  entry = std::move(queues);
  if (const auto deleted = broker.deleted.find(topic); deleted != broker.deleted.end()) {
    bytes_ -= topic_bytes(topic);
    broker.deleted.erase(deleted);
  }
  return true;
}

bool RouteTable::unregister_broker(const BrokerKey& key, ConnectionId connection) {
  const auto found = brokers_.find(key.name);
  if (found == brokers_.end() || superseded(key, connection) ||
      !remove_address(found->second, key.address)) {
    return false;
  }
  // Another broker may have come up at the address.
  if (const auto live = live_.find(key.address);
      live != live_.end() && live->second.name == key.name) {
    live_.erase(live);
  }
  drop_broker_if_empty(key.name);
  return true;
}

std::vector<std::string> RouteTable::connection_closed(ConnectionId connection) {
  std::vector<std::string> dropped;
  if (connection == 0) {
    return dropped;
  }
  for (auto it = live_.begin(); it != live_.end();) {
    if (it->second.connection == connection) {
      dropped.push_back(it->first);
      it = live_.erase(it);
    } else {
      ++it;
    }
  }
  for (const std::string& address : dropped) {
    drop_address(address);
  }
  return dropped;
}

std::vector<ConnectionId> RouteTable::drop_silent(std::vector<std::string>* addresses) {
  const std::int64_t now = steady_ms(clock_);
  std::vector<ConnectionId> connections;
  std::vector<std::string> dropped;
  for (auto it = live_.begin(); it != live_.end();) {
    if (now - it->second.last_ms > it->second.timeout_ms) {
      connections.push_back(it->second.connection);
      dropped.push_back(it->first);
      it = live_.erase(it);
    } else {
      ++it;
    }
  }
  for (const std::string& address : dropped) {
    drop_address(address);
  }
  if (addresses != nullptr) {
    *addresses = std::move(dropped);
  }
  return connections;
}

void RouteTable::drop_address(const std::string& address) {
  std::vector<std::string> names;
  for (auto& [name, broker] : brokers_) {
    if (remove_address(broker, address)) {
      names.push_back(name);
    }
  }
  for (const std::string& name : names) {
    drop_broker_if_empty(name);
  }
}

/// A broker name without any address goes with all that hangs on it.
void RouteTable::drop_queues_of(const std::string& name) {
  for (auto it = topics_.begin(); it != topics_.end();) {
    bytes_ -= it->second.erase(name) * queues_bytes(name);
    if (it->second.empty()) {
      bytes_ -= topic_bytes(it->first);
      it = topics_.erase(it);
    } else {
      ++it;
    }
  }
}

void RouteTable::drop_broker_if_empty(const std::string& name) {
  const auto found = brokers_.find(name);
  if (found == brokers_.end() || !found->second.addresses.empty()) {
    return;
  }
  for (auto it = clusters_.begin(); it != clusters_.end();) {
    memberships_ -= it->second.erase(name);
    it = it->second.empty() ? clusters_.erase(it) : std::next(it);
  }
  drop_queues_of(name);
  for (const std::string& topic : found->second.deleted) {
    bytes_ -= topic_bytes(topic);
  }
  brokers_.erase(found);
}

bool RouteTable::holds(const BrokerKey& key) const {
  const auto broker = brokers_.find(key.name);
  if (broker == brokers_.end()) {
    return false;
  }
  const auto holder = broker->second.addresses.find(key.id);
  return holder != broker->second.addresses.end() && holder->second == key.address;
}

bool RouteTable::is_changed(std::string_view address, const proto::DataVersion& version) {
  const auto found = live_.find(address);
  if (found == live_.end() || !(found->second.version == version)) {
    return true;
  }
  found->second.last_ms = steady_ms(clock_);
  return false;
}

std::optional<proto::DataVersion> RouteTable::version_of(std::string_view address) const {
  const auto found = live_.find(address);
  if (found == live_.end()) {
    return std::nullopt;
  }
  return found->second.version;
}

void RouteTable::refresh(std::string_view address) {
  if (const auto found = live_.find(address); found != live_.end()) {
    found->second.last_ms = steady_ms(clock_);
  }
}

std::optional<proto::TopicRoute> RouteTable::route(std::string_view topic, Viewpoint from) const {
  const auto found = topics_.find(topic);
  if (found == topics_.end()) {
    return std::nullopt;
  }
  proto::TopicRoute route;
  for (const auto& [name, queues] : found->second) {
    route.queues.push_back(queues);
    if (const auto broker = brokers_.find(name); broker != brokers_.end()) {
      route.brokers.push_back({broker->second.cluster, name, addresses_of(broker->second, from)});
    }
  }
  if (route.queues.empty() || route.brokers.empty()) {
    return std::nullopt;
  }
  return route;
}

proto::ClusterInfo RouteTable::cluster_info(Viewpoint from) const {
  proto::ClusterInfo info;
  for (const auto& [name, broker] : brokers_) {
    info.brokers[name] = {broker.cluster, name, addresses_of(broker, from)};
  }
  info.clusters.insert(clusters_.begin(), clusters_.end());
  return info;
}

proto::BrokerData RouteTable::member_group(std::string_view cluster,
                                           std::string_view broker_name) const {
  proto::BrokerData group{std::string(cluster), std::string(broker_name), {}};
  const auto found = brokers_.find(broker_name);
  if (found != brokers_.end() && found->second.cluster == cluster) {
    group.addrs = found->second.addresses;
  }
  return group;
}

void RouteTable::measure(Statistics& out) const {
  for (const auto& [name, broker] : brokers_) {
    out.groups.push_back(
        {broker.cluster, name, broker.addresses.size(), broker.addresses.contains(0)});
  }
  out.topics = topics_.size();
  out.route_bytes = bytes_;
  out.route_max_bytes = limits_.bytes_max;
}

proto::TopicList RouteTable::all_topics() const {
  TopicLister list;
  for (const auto& [name, queues] : topics_) {
    list.add(name);
  }
  return list.take();
}

proto::TopicList RouteTable::topics_of_cluster(std::string_view cluster) const {
  TopicLister list;
  const auto brokers = clusters_.find(cluster);
  if (brokers == clusters_.end()) {
    return list.take();
  }
  for (const auto& [name, queues] : topics_) {
    for (const auto& [broker, q] : queues) {
      if (brokers->second.contains(broker)) {
        list.add(name);
        break;
      }
    }
  }
  return list.take();
}

proto::TopicList RouteTable::system_topics(Viewpoint from) const {
  proto::TopicList list;
  for (const auto& [cluster, brokers] : clusters_) {
    list.topics.push_back(cluster);
    list.topics.insert(list.topics.end(), brokers.begin(), brokers.end());
  }
  for (const auto& [name, broker] : brokers_) {
    if (const auto addresses = addresses_of(broker, from); !addresses.empty()) {
      list.broker_addr = addresses.begin()->second;
      break;
    }
  }
  return list;
}

proto::TopicList RouteTable::unit_topics(UnitFilter filter) const {
  TopicLister list;
  for (const auto& [name, queues] : topics_) {
    if (queues.empty()) {
      continue;
    }
    const std::int32_t flag = queues.begin()->second.sys_flag;
    const bool unit = (flag & kFlagUnit) != 0;
    const bool sub = (flag & kFlagUnitSub) != 0;
    const bool wanted = filter == UnitFilter::kUnit      ? unit
                        : filter == UnitFilter::kUnitSub ? sub
                                                         : sub && !unit;
    if (wanted) {
      list.add(name);
    }
  }
  return list.take();
}

template <class F>
int RouteTable::for_queues_of(std::string_view broker_name, F f) {
  int count = 0;
  for (auto& [name, queues] : topics_) {
    if (const auto found = queues.find(broker_name); found != queues.end()) {
      f(found->second);
      ++count;
    }
  }
  return count;
}

int RouteTable::wipe_write_permission(std::string_view broker_name) {
  return for_queues_of(broker_name, [](proto::QueueData& q) { q.perm &= ~proto::kPermWrite; });
}

/// Trap: outright to 6, the inherit bit is lost (spec: broker §21.6).
int RouteTable::add_write_permission(std::string_view broker_name) {
  return for_queues_of(broker_name,
                       [](proto::QueueData& q) { q.perm = proto::kPermRead | proto::kPermWrite; });
}

void RouteTable::delete_topic(std::string_view topic,
                              std::string_view cluster,
                              std::string_view names) {
  const auto found = topics_.find(topic);
  if (found == topics_.end()) {
    return;
  }
  const std::string lines = fmt::format("\n{}\n", names);
  Queues& queues = found->second;
  for (auto it = queues.begin(); it != queues.end();) {
    const auto broker = brokers_.find(it->first);
    const bool ours = broker != brokers_.end();
    const bool in_cluster = cluster.empty() || (ours && broker->second.cluster == cluster);
    if (names.empty() ? in_cluster
                      : lines.find(fmt::format("\n{}\n", it->first)) != std::string::npos) {
      bytes_ -= queues_bytes(it->first);
      // Without room for the note, the topic is back with the broker's next registration of it.
      if (ours && bytes_ <= limits_.bytes_max && broker->second.deleted.emplace(topic).second) {
        bytes_ += topic_bytes(topic);
      }
      it = queues.erase(it);
    } else {
      ++it;
    }
  }
  if (queues.empty()) {
    bytes_ -= topic_bytes(topic);
    topics_.erase(found);
  }
}

bool RouteTable::register_topic(std::string_view topic,
                                const std::vector<proto::QueueData>& queues) {
  bool all = true;
  for (const proto::QueueData& q : queues) {
    if (const auto broker = brokers_.find(q.broker_name); broker != brokers_.end()) {
      all = put_queues(broker->second, topic, q) && all;
    }
  }
  return all;
}

}  // namespace tenon::namesrv

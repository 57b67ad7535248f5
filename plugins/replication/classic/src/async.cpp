// tenon.replication.async: a send does not wait for a replica.
#include "replicator.h"

#include <cstdint>

namespace {

struct AsyncReplication : tenon::classic::Replicator {
  static constexpr tenon::plugin::About kAbout{
      .id = "tenon.replication.async",
      .version = TENON_VERSION,
      .name = "asynchronous master/slave replication",
      .vendor = "Tenon",
      .doc = "a send does not wait for a replica, as RocketMQ's ASYNC_MASTER",
      .flags = TENON_PLUGIN_STARTS_THREADS};
  static constexpr std::uint32_t kReplicationCaps = TENON_REPLICATION_ACKS;
  using Replicator::Replicator;
};

}  // namespace

TENON_PLUGINS(AsyncReplication);

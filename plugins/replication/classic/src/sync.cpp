// tenon.replication.sync: a send waits until a replica has the message.
#include "replicator.h"

#include <cstdint>

namespace {

struct SyncReplication : tenon::classic::Replicator {
  static constexpr tenon::plugin::About kAbout{
      .id = "tenon.replication.sync",
      .version = TENON_VERSION,
      .name = "synchronous master/slave replication",
      .vendor = "Tenon",
      .doc = "a send waits until a replica has the message, as RocketMQ's SYNC_MASTER",
      .flags = TENON_PLUGIN_STARTS_THREADS};
  static constexpr std::uint32_t kReplicationCaps =
      TENON_REPLICATION_ACKS | TENON_REPLICATION_WAITS;
  using Replicator::Replicator;
};

}  // namespace

TENON_PLUGINS(SyncReplication);

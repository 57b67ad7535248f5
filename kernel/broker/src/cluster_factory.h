// What kernel/cluster gives a broker, through BrokerHooks::cluster.
#pragma once

#include "requests/other_brokers.h"
#include "role/role.h"

#include <memory>

namespace tenon::broker {

struct ClusterFactory {
  std::unique_ptr<Role> (*replicated_role)(const RoleDeps& deps);
  std::unique_ptr<OtherBrokers> (*other_brokers)(const OtherBrokers::Deps& deps);
};

}  // namespace tenon::broker

// What a broker needs to work with other brokers: roles, replicated state and forwarding.
#pragma once

#include "tenon/broker/broker.h"

namespace tenon::broker {

/// For BrokerHooks::cluster.
const ClusterFactory& cluster_factory() noexcept;

}  // namespace tenon::broker

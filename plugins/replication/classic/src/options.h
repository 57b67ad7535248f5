// The table [replication.options]. Both plug-ins take the same keys.
#pragma once

#include "address.h"

#include "tenon/plugin/host.hpp"
#include "tenon/plugin/instance.hpp"
#include "tenon/replication/port_security.h"

#include <cstdint>
#include <string>
#include <vector>

namespace tenon::classic {

enum class OnDivergence : std::uint8_t { kStop, kTruncate, kWipe };

struct Options {
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("ha_port",
                  TENON_TYPE_INT,
                  "0",
                  "where replicas connect; 0: the broker's port + 1",
                  TENON_KEY_PER_NODE),
      plugin::key("allowed_slaves",
                  TENON_TYPE_ARRAY,
                  "[]",
                  "IP addresses and CIDR blocks that may connect; empty: anybody",
                  TENON_KEY_PER_NODE),
      replication::PortSecurity::kMutualTlsKey,
      plugin::key(
          "plain_peers",
          TENON_TYPE_ARRAY,
          "[]",
          "IP addresses and CIDR blocks of Java brokers, which mutual_tls does not apply to",
          TENON_KEY_PER_NODE),
      replication::PortSecurity::kAllowUnprotectedKey,
      plugin::key("required_slave_acks",
                  TENON_TYPE_INT,
                  "1",
                  "replicas, told apart by IP address, that must have a message in sync mode"),
      plugin::key("slave_timeout_ms",
                  TENON_TYPE_DURATION,
                  "3000",
                  "how long a send waits for them before FLUSH_SLAVE_TIMEOUT"),
      plugin::key("fallbehind_max_bytes",
                  TENON_TYPE_BYTES,
                  "256MiB",
                  "a replica that lacks so much is not waited for: SLAVE_NOT_AVAILABLE"),
      plugin::key("batch_bytes", TENON_TYPE_BYTES, "32KiB", "most bytes of the log in one frame"),
      plugin::key("heartbeat_ms", TENON_TYPE_DURATION, "5000", "an idle side writes this often"),
      plugin::key("housekeeping_ms",
                  TENON_TYPE_DURATION,
                  "20000",
                  "a connection that is silent for so long is closed"),
      plugin::key("master_ha_address",
                  TENON_TYPE_STRING,
                  "",
                  "host:port of the master's HA port; empty: as the name server says",
                  TENON_KEY_PER_NODE),
      plugin::key("master_address",
                  TENON_TYPE_STRING,
                  "",
                  "host:port of the master's client port; empty: as the name server says",
                  TENON_KEY_PER_NODE),
      plugin::key("initial_sync",
                  TENON_TYPE_STRING,
                  "full",
                  "what an empty replica copies: full, or last_file as RocketMQ does",
                  TENON_KEY_PER_NODE),
      plugin::key("divergence_guard",
                  TENON_TYPE_BOOL,
                  "true",
                  "a replica compares its last record with the master's before it appends"),
      plugin::key("on_divergence",
                  TENON_TYPE_STRING,
                  "stop",
                  "if they differ: stop; truncate; or wipe, which also replaces a log that has "
                  "expired on the master. What goes is kept in a file",
                  TENON_KEY_PER_NODE)};

  std::uint16_t ha_port = 0;
  std::vector<Subnet> allowed_slaves;
  replication::PortSecurity security;
  std::vector<Subnet> plain_peers;
  std::uint32_t required_slave_acks = 1;
  Millis slave_timeout{3'000};
  std::uint64_t fallbehind_max_bytes = std::uint64_t{256} << 20;
  std::uint32_t batch_bytes = 32 << 10;
  Millis heartbeat{5'000};
  Millis housekeeping{20'000};
  std::string master_ha_address;
  std::string master_address;
  bool full_initial_sync = true;
  bool divergence_guard = true;
  OnDivergence on_divergence = OnDivergence::kStop;
};

/// Throws plugin::Failure with the key and its place in the file.
Options read_options(const plugin::Config& config);

}  // namespace tenon::classic

// What operators write: [replication.options], and the arguments of commands.
#pragma once

#include "address.h"
#include "driver_types.h"

#include "tenon/plugin/host.hpp"
#include "tenon/replication/port_security.h"

#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>

namespace tenon::raft {

struct Options {
  Settings settings;
  std::optional<HostPort> listen;
  std::chrono::milliseconds heartbeat{};
  std::chrono::milliseconds put_timeout{};
  std::uint64_t max_uncommitted_bytes = 0;
  replication::PortSecurity security;

  /// Throws Failure with the key and its place in the file.
  static Options read(const plugin::Config& config);
};

/// Without its `respond`. Throws Failure.
Command parse_command(std::string_view verb, std::span<const tenon_kv> arguments);
/// The arguments of the host's own command, "capabilities".
Capabilities parse_capabilities(std::span<const tenon_kv> arguments);
/// The same for "doubt". Throws Failure.
Doubt parse_doubt(std::span<const tenon_kv> arguments);

}  // namespace tenon::raft

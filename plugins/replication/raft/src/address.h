#pragma once

#include "tenon/base/host_port.h"

#include <optional>
#include <string_view>

namespace tenon::raft {

/// The address of a node: HOST:PORT or [IPv6]:PORT.
inline std::optional<HostPort> parse_address(std::string_view text) {
  if (text.size() > 260 || text.find_first_of(" \t\n@/") != std::string_view::npos) {
    return std::nullopt;
  }
  return HostPort::parse(text, HostPort::Brackets::kRequired);
}

}  // namespace tenon::raft

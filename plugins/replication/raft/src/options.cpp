#include "options.h"

#include "codec.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <map>
#include <string>

namespace tenon::raft {

namespace {

/// A decimal number from 1 to 65535.
std::optional<std::uint16_t> parse_node_id(std::string_view text) {
  std::uint16_t value = 0;
  const auto [stop, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || stop != text.data() + text.size() || value == 0) {
    return std::nullopt;
  }
  return value;
}

std::string_view argument_of(std::span<const tenon_kv> arguments, std::string_view key) {
  const auto found = std::find_if(arguments.begin(), arguments.end(), [&](const tenon_kv& kv) {
    return plugin::text(kv.key) == key;
  });
  return found == arguments.end() ? std::string_view() : plugin::text(found->value);
}

/// @param numbered  an entry without an id gets its position, from 1
std::map<NodeId, std::string> read_peers(const plugin::Config& config, bool numbered) {
  const auto list = config.array("peers");
  if (!list || list->size() == 0 || list->size() > Members::kMax) {
    config.reject("peers",
                  fmt::format("must list 1 to {} nodes as \"ID@HOST:PORT\"", Members::kMax));
  }
  std::map<NodeId, std::string> peers;
  for (std::size_t i = 0; i < list->size(); ++i) {
    const auto text = list->at(i).require<std::string>("");
    const std::size_t at = text.find('@');
    const bool by_position = numbered && at == std::string::npos;
    const auto id = by_position ? std::optional(static_cast<NodeId>(i + 1))
                                : parse_node_id(std::string_view(text).substr(0, at));
    const std::string address = text.substr(at + 1);
    if (!id || !parse_address(address)) {
      config.reject(
          "peers",
          fmt::format("has \"{}\", which is not ID@HOST:PORT with an id from 1 to 65535,", text));
    }
    const bool repeated = std::any_of(
        peers.begin(), peers.end(), [&](const auto& peer) { return peer.second == address; });
    if (repeated || !peers.emplace(*id, address).second) {
      config.reject("peers", fmt::format("repeats the id or the address of \"{}\"", text));
    }
  }
  return peers;
}

}  // namespace

Options Options::read(const plugin::Config& config) {
  using namespace std::chrono_literals;
  Options options;
  const auto ordinal = config.find<std::int64_t>("ordinal");
  if (ordinal && (*ordinal < 0 || *ordinal >= UINT16_MAX || config.find<std::int64_t>("node"))) {
    config.reject("ordinal", "must be from 0 to 65534, and stands instead of node,");
  }
  const auto node = ordinal ? *ordinal + 1 : config.require<std::int64_t>("node");
  if (node < 1 || node > UINT16_MAX) {
    config.reject("node", "must be from 1 to 65535");
  }
  options.settings.node = static_cast<NodeId>(node);
  options.settings.peers = read_peers(config, ordinal.has_value());
  if (!options.settings.peers.contains(options.settings.node)) {
    config.reject("peers",
                  fmt::format("must include this node, {}{},",
                              node,
                              ordinal ? fmt::format(" (ordinal {})", *ordinal) : ""));
  }
  options.settings.auto_init = config.get("auto_init", false);
  options.settings.auto_rejoin = config.get("auto_rejoin", false);
  if (options.settings.auto_rejoin && options.settings.peers.rbegin()->first >= Settings::kNames) {
    config.reject("auto_rejoin", fmt::format("needs node ids below {}", Settings::kNames));
  }
  if (const auto listen = config.find<std::string>("listen")) {
    options.listen = parse_address(*listen);
    if (!options.listen) {
      config.reject("listen", "must be HOST:PORT");
    }
  }
  options.heartbeat = config.get("heartbeat", 50ms);
  if (options.heartbeat < 5ms || options.heartbeat > 500ms) {
    config.reject("heartbeat", "must be from 5ms to 500ms");
  }
  const auto election = config.get("election_timeout", 10 * options.heartbeat);
  if (election < 4 * options.heartbeat || election > 60s) {
    config.reject("election_timeout", "must be from four heartbeats to 60s");
  }
  options.settings.ticks_per_second = static_cast<std::uint32_t>(1s / options.heartbeat);
  options.settings.election_ticks = static_cast<std::uint32_t>(election / options.heartbeat);
  options.put_timeout = config.get("put_timeout", 3000ms);
  if (options.put_timeout < 1ms || options.put_timeout > 1h) {
    config.reject("put_timeout", "must be from 1ms to 1h");
  }
  options.max_uncommitted_bytes = config.get("max_uncommitted", plugin::ByteSize{64U << 20}).value;
  if (options.max_uncommitted_bytes < 64U << 10) {
    config.reject("max_uncommitted", "must be at least 64KiB");
  }
  options.security = replication::PortSecurity::read(config);
  return options;
}

Capabilities parse_capabilities(std::span<const tenon_kv> arguments) {
  Capabilities all;
  for (const tenon_kv& one : arguments) {
    all.own.emplace_back(plugin::text(one.key));
    if (plugin::text(one.value) == "needed") {
      all.needed.push_back(all.own.back());
    }
  }
  return all;
}

Doubt parse_doubt(std::span<const tenon_kv> arguments) {
  Doubt doubt{.reason = std::string(argument_of(arguments, "reason"))};
  const std::string_view rank = argument_of(arguments, "rank");
  const auto [stop, error] = std::from_chars(rank.data(), rank.data() + rank.size(), doubt.rank);
  if (error != std::errc() || stop != rank.data() + rank.size()) {
    throw Failure(TENON_INVALID,
                  fmt::format("'rank' must be a number from 0 to 255, not '{}'", rank));
  }
  return doubt;
}

Command parse_command(std::string_view verb, std::span<const tenon_kv> arguments) {
  using Verb = Command::Verb;
  static const std::map<std::string_view, Verb> kVerbs{{"init", Verb::kInit},
                                                       {"transfer", Verb::kTransfer},
                                                       {"add", Verb::kAdd},
                                                       {"promote", Verb::kPromote},
                                                       {"remove", Verb::kRemove},
                                                       {"force-alone", Verb::kForceAlone}};
  const auto known = kVerbs.find(verb);
  if (known == kVerbs.end()) {
    throw Failure(TENON_UNSUPPORTED, fmt::format("Raft has no command '{}'", verb));
  }
  const auto argument = [&](std::string_view key) { return argument_of(arguments, key); };
  const auto node = [&](std::string_view key) {
    const auto id = parse_node_id(argument(key));
    if (!id) {
      throw Failure(
          TENON_INVALID,
          fmt::format("'{}' must be a node id from 1 to 65535, not '{}'", key, argument(key)));
    }
    return *id;
  };
  Command command;
  command.verb = known->second;
  command.force = argument("force") == "true";
  if (command.verb == Verb::kTransfer && !argument("to").empty()) {
    command.node = node("to");
  } else if (command.verb == Verb::kAdd || command.verb == Verb::kPromote ||
             command.verb == Verb::kRemove) {
    command.node = node("node");
  }
  if (command.verb == Verb::kAdd) {
    command.address = argument("address");
    if (!parse_address(command.address)) {
      throw Failure(TENON_INVALID,
                    fmt::format("'address' must be HOST:PORT, not '{}'", command.address));
    }
  }
  if (command.verb == Verb::kForceAlone && argument("confirm") != "true") {
    throw Failure(
        TENON_INVALID,
        "force-alone loses the messages that only the other nodes have, and must be confirmed");
  }
  return command;
}

}  // namespace tenon::raft

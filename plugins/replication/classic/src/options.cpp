#include "options.h"

#include "wire.h"

#include <algorithm>
#include <initializer_list>
#include <string_view>

namespace tenon::classic {
namespace {

/// A frame must fit into the buffer of a Java replica.
constexpr std::uint64_t kBatchMaxBytes = (std::uint64_t{4} << 20) - kHeaderBytes;

Millis read_duration(const plugin::Config& config, const char* key, Millis absent) {
  const Millis value = config.get(key, absent);
  if (value < Millis(1) || value > std::chrono::hours(24)) {
    config.reject(key, "must be from 1ms to 24h");
  }
  return value;
}

std::string read_address(const plugin::Config& config, const char* key) {
  std::string value = config.get(key, "");
  if (!value.empty() && !HostPort::parse(value)) {
    config.reject(key, "must be host:port");
  }
  return value;
}

/// The index of the value among the words; the first is the default.
std::size_t read_choice(const plugin::Config& config,
                        const char* key,
                        std::initializer_list<std::string_view> words,
                        const char* complaint) {
  const std::string value = config.get(key, std::string(*words.begin()));
  const auto* found = std::find(words.begin(), words.end(), value);
  if (found == words.end()) {
    config.reject(key, complaint);
  }
  return static_cast<std::size_t>(found - words.begin());
}

std::vector<Subnet> read_subnets(const plugin::Config& config, const char* key) {
  std::vector<Subnet> subnets;
  const auto list = config.array(key);
  for (std::size_t i = 0; list && i < list->size(); ++i) {
    const auto text = list->at(i).require<std::string>("");
    const auto subnet = Subnet::parse(text);
    if (!subnet) {
      config.reject(key, "has \"" + text + "\", which is no IP address or CIDR block,");
    }
    subnets.push_back(*subnet);
  }
  return subnets;
}

}  // namespace

Options read_options(const plugin::Config& config) {
  Options o;
  o.ha_port = config.get("ha_port", o.ha_port);
  o.allowed_slaves = read_subnets(config, "allowed_slaves");
  o.security = replication::PortSecurity::read(config);
  o.security.allow_unprotected = o.security.allow_unprotected || !o.allowed_slaves.empty();
  o.plain_peers = read_subnets(config, "plain_peers");
  if (!o.plain_peers.empty() && !o.security.mutual_tls) {
    config.reject("plain_peers", "needs mutual_tls; allowed_slaves says who may connect at all");
  }
  o.required_slave_acks = config.get("required_slave_acks", o.required_slave_acks);
  if (o.required_slave_acks < 1 || o.required_slave_acks > 16) {
    config.reject("required_slave_acks", "must be from 1 to 16");
  }
  o.slave_timeout = read_duration(config, "slave_timeout_ms", o.slave_timeout);
  o.fallbehind_max_bytes =
      config.get("fallbehind_max_bytes", plugin::ByteSize{o.fallbehind_max_bytes}).value;
  if (o.fallbehind_max_bytes == 0) {
    config.reject("fallbehind_max_bytes", "must be at least 1");
  }
  const std::uint64_t batch = config.get("batch_bytes", plugin::ByteSize{o.batch_bytes}).value;
  if (batch < 1 || batch > kBatchMaxBytes) {
    config.reject("batch_bytes", "must be from 1 to " + std::to_string(kBatchMaxBytes));
  }
  o.batch_bytes = static_cast<std::uint32_t>(batch);
  o.heartbeat = read_duration(config, "heartbeat_ms", o.heartbeat);
  o.housekeeping = read_duration(config, "housekeeping_ms", o.housekeeping);
  if (o.housekeeping <= o.heartbeat) {
    config.reject("housekeeping_ms", "must be longer than heartbeat_ms");
  }
  o.master_ha_address = read_address(config, "master_ha_address");
  o.master_address = read_address(config, "master_address");
  o.full_initial_sync =
      read_choice(config, "initial_sync", {"full", "last_file"}, "must be full or last_file") == 0;
  o.divergence_guard = config.get("divergence_guard", o.divergence_guard);
  o.on_divergence = static_cast<OnDivergence>(read_choice(
      config, "on_divergence", {"stop", "truncate", "wipe"}, "must be stop, truncate or wipe"));
  return o;
}

}  // namespace tenon::classic

#include "admin/announced_address.h"

#include "util/host_names.h"

#include "tenon/base/host_text.h"
#include "tenon/proto/command.h"

#include <utility>

namespace tenon::broker {

void AnnouncedAddress::add_to(LiveConfig& live,
                              const BrokerConfig& config,
                              const Advertised& advertised) {
  host_ = advertised.ip;
  port_ = std::to_string(config.port);
  address_ = advertised.address;
  live.add("advertisedAddress", [this] { return read(address_); }, {});
  live.add("brokerIP1",
           {.get = [this] { return read(host_); },
            .set =
                [this, &config](std::string_view text) {
                  change(config, host_, unbracketed(text));
                  return true;
                },
            .fits =
                [](std::string_view text) {
                  constexpr std::size_t kHostMaxBytes = 253;
                  const std::string host = unbracketed(text);
                  return host.size() <= kHostMaxBytes && !is_wildcard_host(host) && is_host(host);
                },
            .rule = "must be an IP address or a host name that clients can reach",
            .stored = false});
  live.add("listenPort",
           {.get = [this] { return read(port_); },
            .set =
                [this, &config](std::string_view text) {
                  change(config, port_, std::to_string(proto::parse_int(text).value_or(0)));
                  return true;
                },
            .fits =
                [](std::string_view text) {
                  const std::int32_t port = proto::parse_int(text).value_or(0);
                  return port > 0 && port <= UINT16_MAX;
                },
            .rule = "must be a whole number from 1 to 65535",
            .stored = false});
}

void AnnouncedAddress::attach(Registrar& registrar) {
  const std::scoped_lock lock(mutex_);
  registrar_ = &registrar;
  if (changed_) {
    registrar.announce({.address = address_});
  }
}

std::string AnnouncedAddress::read(const std::string& member) {
  const std::scoped_lock lock(mutex_);
  return member;
}

/// Waits for the name servers, so that the caller's next look-up finds the new address.
void AnnouncedAddress::change(const BrokerConfig& config, std::string& member, std::string value) {
  std::unique_lock lock(mutex_);
  if (member == value) {
    return;
  }
  member = std::move(value);
  changed_ = true;
  const bool mapped = config.advertised_port != 0 && port_ == std::to_string(config.port);
  address_ = bracketed(host_) + ':' + (mapped ? std::to_string(config.advertised_port) : port_);
  if (Registrar* const registrar = registrar_) {
    registrar->announce({.address = address_});
    lock.unlock();
    registrar->register_and_wait();
  }
}

}  // namespace tenon::broker

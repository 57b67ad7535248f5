#include "admin/announced_address.h"

#include "util/host_names.h"

#include "tenon/base/host_text.h"
#include "tenon/base/text.h"
#include "tenon/proto/command.h"

#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

namespace tenon::broker {

void AnnouncedAddress::add_name_servers_to(LiveConfig& live) {
  live.add("namesrvAddr",
           {.get = [this] { return fmt::to_string(fmt::join(config_.name_servers(), ";")); },
            .set =
                [this](std::string_view text) {
                  config_.live_addresses.set_name_servers(split_name_servers(text));
                  if (Registrar* const registrar = attached()) {
                    registrar->follow_name_servers();
                  }
                  return true;
                },
            .fits =
                [this](std::string_view text) {
                  constexpr std::size_t kNameServersMax = 64;  // each has a thread
                  const std::vector<std::string> names = split_name_servers(text);
                  return names == config_.name_servers() ||
                         (!names.empty() && names.size() <= kNameServersMax &&
                          std::ranges::all_of(names, is_host_port));
                },
            .rule = "must be host:port of 1 to 64 name servers, with semicolons between them",
            .trial = [this](std::string_view text) { return try_name_servers(text); }});
}

Registrar* AnnouncedAddress::attached() {
  const std::scoped_lock lock(mutex_);
  return registrar_;
}

/// With a mistyped list, the broker would leave all routes at once.
std::string AnnouncedAddress::try_name_servers(std::string_view text) {
  const std::vector<std::string> names = split_name_servers(text);
  if (names == config_.name_servers()) {
    return {};
  }
  Registrar* const registrar = attached();
  if (registrar == nullptr) {
    return "the broker is still starting";
  }
  const Result<> found = registrar->find_name_server(names);
  return found ? "" : found.error().detail;
}

void AnnouncedAddress::add_to(LiveConfig& live,
                              const Advertised& advertised,
                              std::function<bool()> is_alone) {
  host_ = advertised.ip;
  port_ = std::to_string(config_.port);
  own_address_ = address_ = advertised.address;
  const auto obstacle = [alone = std::move(is_alone)]() -> std::string {
    return alone() ? "" : "the other members of its broker group know it by its address";
  };
  live.add("advertisedAddress", [this] { return read(address_); }, {});
  live.add("brokerIP1",
           {.get = [this] { return read(host_); },
            .set =
                [this](std::string_view text) {
                  change(host_, unbracketed(text));
                  return true;
                },
            .fits =
                [](std::string_view text) {
                  constexpr std::size_t kHostMaxBytes = 253;
                  const std::string host = unbracketed(text);
                  return host.size() <= kHostMaxBytes && !is_wildcard_host(host) && is_host(host);
                },
            .rule = "must be an IP address or a host name that clients can reach",
            .stored = false,
            .obstacle = obstacle});
  live.add("listenPort",
           {.get = [this] { return read(port_); },
            .set =
                [this](std::string_view text) {
                  change(port_, std::to_string(proto::parse_int(text).value_or(0)));
                  return true;
                },
            .fits =
                [](std::string_view text) {
                  const std::int32_t port = proto::parse_int(text).value_or(0);
                  return port > 0 && port <= UINT16_MAX;
                },
            .rule = "must be a whole number from 1 to 65535",
            .stored = false,
            .obstacle = obstacle});
}

void AnnouncedAddress::attach(Registrar& registrar) {
  const std::scoped_lock lock(mutex_);
  registrar_ = &registrar;
  if (address_ != own_address_) {
    registrar.announce_address(address_);
  }
}

std::string AnnouncedAddress::read(const std::string& member) {
  const std::scoped_lock lock(mutex_);
  return member;
}

/// Waits for the name servers, so that the caller's next look-up finds the new address.
void AnnouncedAddress::change(std::string& member, std::string value) {
  std::unique_lock lock(mutex_);
  if (member == value) {
    return;
  }
  member = std::move(value);
  const bool mapped = config_.advertised_port != 0 && port_ == std::to_string(config_.port);
  address_ = bracketed(host_) + ':' + (mapped ? std::to_string(config_.advertised_port) : port_);
  config_.live_addresses.set_alias(address_, own_address_);
  if (Registrar* const registrar = registrar_) {
    registrar->announce_address(address_);
    lock.unlock();
    registrar->follow_name_servers();
  }
}

}  // namespace tenon::broker

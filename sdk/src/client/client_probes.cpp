// Which servers respond. Connections tell it, and a probe follows where they leave it open.
#include "client/client_core.h"
#include "client/errors.h"

#include <algorithm>

namespace tenon::sdk::detail {

/// A connection that ends may only have been idle. One that cannot be made is a lost server.
void ClientCore::on_connection(const std::string& address, const tenon::Result<>& state) {
  if (state) {
    events_.on_contact(address, {});
  } else if (state.error().code != tenon::Errc::kClosed) {
    events_.on_contact(address, from_call(state.error(), address));
  } else if (const auto delay = events_.plan_probe(address)) {
    timers_.add(*delay, [this, address] { probe(address); });
  }
}

/// Every client may make these requests, and any response will do.
void ClientCore::probe(const std::string& address) {
  proto::Command request = make_request(proto::RequestCode::kGetSystemTopicListFromBroker);
  if (is_name_server(address)) {
    request = make_request(proto::RequestCode::kGetRouteinfoByTopic);
    request.set("topic", "TBW102");
  }
  calls_->start(address,
                std::move(request),
                options_.api_timeout,
                [this, address](const Result<proto::Command>& r) {
                  events_.on_contact(address, r ? Result<void>() : r.error());
                });
}

/// An address such as "name/10.0.0.1:9876" is one of the servers behind a name.
bool ClientCore::is_name_server(const std::string& address) const {
  return std::ranges::count(routes_->name_servers(), address) > 0 ||
         address.find('/') != std::string::npos;
}

/// Nothing else may go to a former master, or to a name server that the client has left.
void ClientCore::probe_lost_servers() {
  const std::vector<Routes::Peer> peers = routes_->peers();
  for (const ServerStatistics& server : events_.servers()) {
    if (server.reachable) {
      continue;
    }
    if (std::ranges::count(peers, server.address, &Routes::Peer::address) > 0 ||
        std::ranges::count(routes_->name_servers(), server.address) > 0 ||
        !events_.forget(server.address)) {
      probe(server.address);
    }
  }
}

}  // namespace tenon::sdk::detail

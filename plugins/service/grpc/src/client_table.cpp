#include "client_table.h"

#include "tenon/base/check.h"

namespace tenon::service_grpc {

ClientTable::Key ClientTable::key_of(std::string_view id,
                                     std::string_view access_key,
                                     const tenon_addr& address) {
  return {id, access_key, std::to_array(address.ip), address.family};
}

ClientPtr ClientTable::join(const tenon_addr& address, const Call& call) {
  if (!call.budget()->has_room(Client::kBaseBytes)) {
    return nullptr;
  }
  const Metadata& metadata = call.metadata();
  auto found = entries_.find(key_of(metadata.client_id, metadata.credentials.access_key, address));
  if (found == entries_.end()) {
    const auto client = std::make_shared<Client>(links_, address, call.budget(), metadata);
    found =
        entries_.emplace(key_of(client->id(), client->access_key(), address), Entry{client}).first;
  }
  ++found->second.connections;
  return found->second.client;
}

void ClientTable::leave(const tenon_addr& address, Client& client) {
  const auto found = entries_.find(key_of(client.id(), client.access_key(), address));
  TENON_CHECK(found != entries_.end() && found->second.connections > 0,
              "a client leaves more often than it has joined");
  if (--found->second.connections == 0) {
    client.close_links();
    if (!client.leases.in_use) {
      entries_.erase(found);
    }
  }
}

void ClientTable::tick(std::int64_t now_ms) {
  std::erase_if(entries_, [now_ms](const auto& one) {
    Client& client = *one.second.client;
    client.leases.tick(now_ms);
    if (one.second.connections > 0) {
      return false;
    }
    client.close_links();
    return now_ms - client.called_ms > kClientIdleMs || client.budget()->pool().is_tight();
  });
}

}  // namespace tenon::service_grpc

#include "consumer/assignment_wire.h"

#include "tenon/proto/json.h"

#include <cstddef>

namespace tenon::sdk::detail {

std::string assignment_query(std::string_view group,
                             std::string_view topic,
                             std::string_view client_id) {
  std::string body;
  proto::JsonWriter out(body);
  out.begin_object().member("clientId", client_id).member("consumerGroup", group);
  out.member("messageModel", "CLUSTERING").member("strategyName", "AVG");
  out.member("topic", topic).end_object();
  return body;
}

BrokerShare broker_share_of(std::string_view body, std::string_view topic) {
  const auto document = proto::JsonDocument::parse(body);
  const proto::JsonNode root = document ? document.value().root() : proto::JsonNode();
  const proto::JsonNode list = root["messageQueueAssignments"];
  if (!list.is_array() || root["tenonNoMember"].boolean().value_or(false)) {
    return {};
  }
  BrokerShare share{.kind = BrokerShare::Kind::kAssigned};
  for (std::size_t i = 0; i < list.size(); ++i) {
    if (list.at(i)["mode"].string() == "POP") {
      return {.kind = BrokerShare::Kind::kDeclined};
    }
    const proto::JsonNode queue = list.at(i)["messageQueue"];
    const std::string_view broker = queue["brokerName"].string();
    const std::int64_t id = queue["queueId"].integer().value_or(-1);
    if (broker.empty() || id < 0 || id > INT32_MAX) {
      return {};
    }
    share.queues.insert(
        Queue{std::string(topic), std::string(broker), static_cast<std::int32_t>(id)});
  }
  return share;
}

}  // namespace tenon::sdk::detail

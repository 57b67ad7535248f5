// GET_BROKER_HA_STATUS 907, for `mqadmin haStatus`: the role's status under RocketMQ's names.
// Transfer rates are not measured, and are left at 0.
#include "admin/handlers.h"
#include "role/role.h"

#include "tenon/proto/json.h"

#include <cstdint>
#include <string>
#include <utility>

namespace tenon::broker {
namespace {

/// @return how many are in sync
std::int64_t write_ha_connections(proto::JsonWriter& w, const proto::JsonNode& peers) {
  std::int64_t in_sync = 0;
  for (std::size_t i = 0; i < peers.size(); ++i) {
    const proto::JsonNode peer = peers.at(i);
    const bool synced = peer["state"].string() == "in-sync";
    const std::int64_t acked = peer["acked"].integer().value_or(0);
    in_sync += synced ? 1 : 0;
    w.begin_object().member("addr", peer["address"].string());
    w.member("diff", peer["lag_bytes"].integer().value_or(0)).member("inSync", synced);
    w.member("slaveAckOffset", acked).member("transferFromWhere", acked).end_object();
  }
  return in_sync;
}

void write_ha_client(proto::JsonWriter& w, const proto::JsonNode& status) {
  w.member("masterAddr", status["master"].string());
  w.member("maxOffset", status["log"]["end"].integer().value_or(0));
  const proto::JsonNode peers = status["peers"];
  for (std::size_t i = 0; i < peers.size(); ++i) {
    const std::int64_t seen_ms = peers.at(i)["last_seen_ms"].integer().value_or(0);
    if (peers.at(i)["master"].boolean().value_or(false) && seen_ms > 0) {
      w.member("activated", true).member("lastReadTimestamp", seen_ms);
      w.member("lastWriteTimestamp", seen_ms);
      break;
    }
  }
}

Result<Reply> ha_status(const HaStatusDeps& s, const Request& /*request*/) {
  TENON_TRY(const auto document, proto::JsonDocument::parse(s.role.status().json()));
  const proto::JsonNode status = document.root();
  const bool master = status["role"].string() == "master";
  std::string body;
  proto::JsonWriter w(body);
  w.begin_object().member("master", master);
  if (master) {
    w.member("masterCommitLogMaxOffset", status["log"]["end"].integer().value_or(0));
    w.key("haConnectionInfo").begin_array();
    const std::int64_t in_sync = write_ha_connections(w, status["peers"]);
    w.end_array().member("inSyncSlaveNums", in_sync);
    // Java's master writes it too, though it copies from nobody.
    w.key("haClientRuntimeInfo")
        .raw(R"({"lastReadTimestamp":0,"lastWriteTimestamp":0,"masterFlushOffset":0,)"
             R"("maxOffset":0,"transferredByteInSecond":0})");
  } else {
    w.key("haClientRuntimeInfo").begin_object();
    write_ha_client(w, status);
    w.end_object();
  }
  w.end_object();
  return Reply::with_body(std::move(body));
}

}  // namespace

void add_ha_status_handler(Handlers& table, const HaStatusDeps& s) {
  table[proto::RequestCode::kGetBrokerHaStatus] = {
      Run::kQuery, handler(s, ha_status), OnReplica::kServe};
}

}  // namespace tenon::broker

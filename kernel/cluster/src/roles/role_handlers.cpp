// Requests about the role, and how the changes of other requests reach the group.
#include "admin/handlers.h"
#include "client/consumers.h"
#include "log/log.h"
#include "requests/remarks.h"
#include "requests/replica.h"
#include "role/draining.h"
#include "roles/replicated_role.h"
#include "state/metadata.h"
#include "tables/offsets.h"
#include "util/workers.h"

#include "tenon/base/clock.h"
#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/host_text.h"
#include "tenon/broker/config.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <initializer_list>
#include <memory>
#include <optional>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::size_t kPeerAddressMaxBytes = 300;
/// Progress is sent again although it is the same, or the slave's copies of locks would lapse.
constexpr std::int64_t kProgressRepeatMs = 10'000;

Result<> need_same_group(const RoleDeps& s, const proto::CommandView& c) {
  TENON_TRY(const auto name, need_text(c, "brokerName"));
  if (name != s.config.name) {
    return Error{
        Errc::kConflict,
        fmt::format("this broker belongs to group {}, not to {:.127}", s.config.name, name)};
  }
  return ok();
}

Result<std::uint64_t> need_epoch(const proto::CommandView& c) {
  TENON_TRY(const auto epoch, need_long(c, "epoch"));
  if (epoch < 0 || epoch == INT64_MAX) {
    return Error{Errc::kInvalid, fmt::format("epoch {} is out of range", epoch)};
  }
  return static_cast<std::uint64_t>(epoch);
}

Reply status_after(const RoleDeps& s, const Result<>& done) {
  return done.has_error() ? system_error(done.error()) : Reply::with_body(s.role.status().json());
}

Result<> change_role(const RoleDeps& s, const proto::CommandView& c) {
  TENON_TRY(const auto role, need_text(c, "role"));
  const bool force = c.field_bool("force").value_or(false);
  if (role == "master") {
    return s.role.failover().promote(force);
  }
  if (role == "slave") {
    if (const auto why = s.role.guard().lacking_nodes();
        !why.empty() && !force && !s.log.is_replica()) {
      return Error{Errc::kConflict, "not demoted: " + why + "; --force demotes all the same"};
    }
    return s.role.failover().demote(c.field_int("id").value_or(0), force);
  }
  return Error{Errc::kInvalid, "role must be master or slave"};
}

Result<> fence_master(const RoleDeps& s, const proto::CommandView& c) {
  TENON_TRY(need_same_group(s, c));
  MasterInfo successor;
  TENON_TRY(successor.epoch, need_epoch(c));
  successor.free_id = c.field_int("freeId").value_or(0);
  return s.role.failover().fence(successor);  // its addresses come from the name server
}

Result<> take_accounts(const RoleDeps& s, const proto::CommandView& c) {
  TENON_TRY(need_same_group(s, c));
  return s.role.accounts().offered(as_text(c.body));
}

Reply replication_command(const RoleDeps& s, const Request& request) {
  if (request.command.field("verb") == AccountSharing::kOfferAccounts) {
    const auto taken = take_accounts(s, request.command);
    Reply reply = taken.has_error() ? system_error(taken.error()) : Reply();
    if (taken.has_error() && taken.error().code == Errc::kDenied) {
      reply.field("openNodes", "true");
    }
    return reply;
  }
  proto::KvTable args;
  for (const proto::Field& field : request.command.fields) {
    if (field.key != "verb") {
      args[std::string(field.key)] = field.value;
    }
  }
  const auto results = s.role.command(request.command.field("verb").value_or(""), args);
  if (results.has_error()) {
    Reply reply = system_error(results.error());
    if (results.error().code == Errc::kNotLeader) {
      reply.field("masterAddr", s.role.master_address());
    }
    return reply;
  }
  Reply reply;
  proto::JsonWriter w(reply.body);
  w.begin_object();
  for (const auto& [key, value] : results.value()) {
    w.member(key, value);
  }
  w.end_object();
  return reply;
}

/// A slave without interceptors names no version, and gets no secrets.
bool lacks_accounts(const RoleDeps& s, const proto::CommandView& c) {
  const auto version = c.field("accounts");
  const std::string own = s.metadata.accounts().version_text();
  return version && !own.empty() && *version != own;
}

bool lacks_tables(const RoleDeps& s, const proto::CommandView& c) {
  return c.field("tables") != s.metadata.tables_version() || lacks_accounts(s, c);
}

/// What has changed since the versions that a slave names.
Reply replica_state(const RoleDeps& s, const proto::CommandView& c, std::uint64_t epoch) {
  Reply reply;
  SectionWriter now;
  if (lacks_accounts(s, c)) {
    s.metadata.accounts().export_to(now);
  }
  const std::string tables = s.metadata.tables_version();
  if (c.field("tables") != tables) {
    s.metadata.export_deletions(now);
    s.metadata.export_tables(now);
  }
  if (const auto known = c.field("lmqs")) {
    reply.field("lmqs", s.metadata.export_lmq_deletions(now, *known));
  }
  if (const auto from = c.field_long("seedsFrom")) {
    s.metadata.export_seeds(now, static_cast<std::uint64_t>(*from));
  }
  reply.body = now.take();
  reply.field("progressAt", static_cast<std::int64_t>(reply.body.size()));
  SectionWriter later;
  s.metadata.export_progress(later);
  const std::string progress = later.take();
  const std::string version = fmt::format("{}.{}.{}",
                                          progress.size(),
                                          crc32_java(as_bytes(progress)),
                                          s.clock.wall_ms() / kProgressRepeatMs);
  if (c.field("progress") != version) {
    reply.body += progress;
  }
  reply.field("tables", tables).field("progress", version);
  reply.field("logEnd", static_cast<std::int64_t>(s.log.log_bounds().frame_end));
  reply.field("capabilities", s.role.guard().own_capabilities());
  reply.field("epoch", static_cast<std::int64_t>(epoch));
  return reply;
}

/// A slave of release 1.0.1 shows it only by asking for the accounts.
std::optional<bool> access_control_of_slave(const RoleDeps& s, const proto::CommandView& c) {
  if (const auto said = c.field("accessControl")) {
    return *said == "true";
  }
  const bool asks = c.field("accounts").has_value();
  return asks || s.metadata.accounts().used() ? std::optional(asks) : std::nullopt;
}

Result<std::uint64_t> note_replica(const RoleDeps& s, const Request& request) {
  const proto::CommandView& c = request.command;
  TENON_TRY(need_same_group(s, c));
  TENON_TRY(const auto address, need_text(c, "brokerAddr"));
  TENON_TRY(const auto id, need_int(c, "brokerId"));
  TENON_TRY(const auto epoch, need_epoch(c));
  if (id <= 0 || address.size() > kPeerAddressMaxBytes) {
    return Error{Errc::kInvalid, "a slave needs an id above 0 and an address"};
  }
  const std::string from = proto::to_string(request.connection->peer());
  TENON_TRY(s.role.guard().note_poll(std::string(address),
                                     unbracketed(from.substr(0, from.rfind(':'))),
                                     access_control_of_slave(s, c),
                                     c.field("capabilities").value_or("")));
  TENON_TRY(const auto own_epoch,
            s.role.failover().replica_polled(std::string(address), id, epoch));
  if (s.metadata.accounts().outdated()) {  // the slave would go on trusting its own
    return Error{Errc::kNotReady, "this broker is still starting as the master"};
  }
  if (const auto version = c.field("accounts")) {
    s.metadata.accounts().note_slave(std::string(address), id, *version);
  }
  return own_epoch;
}

/// A long poll: it ends when a table changes, and after a second at most.
Reply poll_replica_state(const RoleDeps& s, const Request& request) {
  const proto::CommandView& c = request.command;
  const auto epoch = note_replica(s, request);
  if (epoch.has_error()) {
    return epoch.error().code == Errc::kDenied
               ? Reply::error(proto::ResponseCode::kNoPermission, epoch.error().detail)
               : system_error(epoch.error());
  }
  if (!c.field_bool("wait").value_or(false) || lacks_tables(s, c)) {
    return replica_state(s, c, epoch.value());
  }
  s.metadata.watch([&s, held = std::make_shared<const HeldRequest>(request), own = epoch.value()] {
    if (!s.workers.post(Workers::Lane::kQuery, [&s, held, own] {
          send_reply(held->connection, held->command, replica_state(s, held->command, own));
        })) {
      send_reply(held->connection,
                 held->command,
                 Reply::error(proto::ResponseCode::kSystemBusy, std::string(remark::kOverload)));
    }
  });
  if (lacks_tables(s, c)) {
    s.metadata.wake_watchers();
  }
  return Reply::nothing();
}

void wrap_handlers(Handlers& table,
                   const RoleDeps& s,
                   Reply (*outer)(const RoleDeps&, const Request&, const Handler& inner),
                   std::initializer_list<std::int32_t> codes) {
  for (const std::int32_t code : codes) {
    if (const auto it = table.find(code); it != table.end()) {
      it->second.handler = [s, outer, inner = std::move(it->second.handler)](const Request& r) {
        return outer(s, r, inner);
      };
    }
  }
}

Reply change_accounts(const RoleDeps& s, const Request& request, const Handler& change) {
  const std::uint64_t lost_before = s.metadata.accounts().lost_changes();
  Reply reply = change(request);
  if (reply.code != proto::ResponseCode::kSuccess) {
    return reply;
  }
  if (const auto shared = s.role.accounts().changed(); shared.has_error()) {
    return system_error(shared.error());
  }
  if (s.metadata.accounts().lost_changes() != lost_before) {
    return system_error(Error{Errc::kConflict,
                              "the master's accounts changed at the same time; repeat the change"});
  }
  return reply;
}

/// A broker of a release without ACL 2.0 could not read the result, and would stop serving.
Reply change_users(const RoleDeps& s, const Request& request, const Handler& change) {
  if (const std::string older = s.role.accounts().member_without_users(); !older.empty()) {
    return Reply::error(
        proto::ResponseCode::kNoPermission,
        fmt::format("nothing is changed: {} runs a release without ACL 2.0; upgrade it first",
                    older));
  }
  return change_accounts(s, request, change);
}

/// What an administrator is told is done survives a crash and a fail-over.
Reply change_tables(const RoleDeps& s, const Request& request, const Handler& change) {
  const Tenure tenure = s.log.tenure();
  if (s.log.is_replica()) {
    // Trap: a Java master takes no forwarded request, and after an error here its tools would not
    // get to it.
    if (request.command.code == proto::RequestCode::kDeleteTopicInBroker && s.role.follows_java()) {
      return {.remark = "this broker is a slave; it deletes the topic when its master does"};
    }
    return Reply::error(proto::ResponseCode::kSystemError, not_master_remark(s.role));
  }
  Reply reply = change(request);
  if (reply.code != proto::ResponseCode::kSuccess) {
    return reply;
  }
  const auto kept = s.role.await_tables(tenure);
  return kept.has_error() ? system_error(kept.error()) : reply;
}

GroupQueue named_group_queue(const proto::CommandView& c) {
  return {c.field("consumerGroup").value_or(""),
          c.field("topic").value_or(""),
          c.field_int("queueId").value_or(0)};
}

Reply offsets_unknown() {
  return Reply::error(proto::ResponseCode::kServiceNotAvailable,
                      "this broker does not know the offset: it is no member of its group, or has "
                      "not caught up yet");
}

Reply need_group_offset(const RoleDeps& s, const Request& request, const Handler& serve) {
  if (!s.log.is_replica()) {
    return serve(request);
  }
  const GroupQueue q = named_group_queue(request.command);
  const bool known = !s.role.is_outsider() &&
                     (s.offsets.query(q.group, q.topic, q.queue_id) >= 0 || s.role.knows_offsets());
  return known ? serve(request) : offsets_unknown();
}

Reply need_queue_offset(const RoleDeps& s, const Request& request, const Handler& serve) {
  const bool unknown =
      s.role.is_outsider() && s.topics.find(request.command.field("topic").value_or("")) == nullptr;
  return unknown ? offsets_unknown() : serve(request);
}

Reply reply_once_stored(const RoleDeps& s, const Request& request, Reply reply, Tenure tenure) {
  const bool taken = s.workers.post(
      Workers::Lane::kAdmin,
      [&s, held = std::make_shared<const HeldRequest>(request), reply = std::move(reply), tenure] {
        const Result<> stored = s.role.await_tables(tenure);
        send_reply(held->connection,
                   held->command,
                   stored.has_error() ? system_error(stored.error()) : reply);
      });
  return taken ? Reply::nothing()
               : Reply::error(proto::ResponseCode::kSystemBusy, std::string(remark::kOverload));
}

Reply commit_offset(const RoleDeps& s, const Request& request, const Handler& commit) {
  const proto::CommandView& c = request.command;
  const Tenure tenure = s.log.tenure();
  const bool began_as_replica = s.log.is_replica();
  if (c.is_oneway() && !began_as_replica) {
    return commit(request);
  }
  const GroupQueue q = named_group_queue(c);
  const std::int64_t before = s.offsets.query(q.group, q.topic, q.queue_id);
  Reply reply = commit(request);
  const std::int64_t after = s.offsets.query(q.group, q.topic, q.queue_id);
  if (reply.code != proto::ResponseCode::kSuccess || after < 0) {
    return reply;
  }
  if (began_as_replica && s.log.is_replica()) {
    s.metadata.local_commits().note({.topic = std::string(q.topic),
                                     .group = std::string(q.group),
                                     .queue_id = q.queue_id,
                                     .offset = after,
                                     .base = before,
                                     .taken_ns = s.clock.mono_ns(),
                                     .any_base = !s.metadata.ordered()});
    return reply;
  }
  // Tools reset offsets this way too. A consumer's progress does not wait for the disk.
  const bool progress =
      after >= before && (c.field(LocalCommits::kOfReplica) ||
                          s.offsets.positions().puller(q) == request.connection->id() ||
                          s.consumers.is_member(request.connection, q.group));
  if (!progress) {
    s.offsets.note_reset(q);
  }
  if (s.metadata.ordered()) {
    s.metadata.proposals().when_offsets_committed(
        tenure, reply_once_committed(request, std::move(reply), s.role));
    return Reply::nothing();
  }
  return progress ? reply : reply_once_stored(s, request, std::move(reply), tenure);
}

Reply change_draining(const RoleDeps& s, const Request& request) {
  const std::string_view draining = request.command.field("draining").value_or("");
  if (draining != "true" && draining != "false") {
    return system_error({Errc::kInvalid, "draining must be true or false"});
  }
  const auto written = set_draining(s.config, s.topics, draining == "true" ? s.clock.wall_ms() : 0);
  return written.has_error() ? system_error(written.error()) : Reply();
}

/// Makes what a handler changed durable, and reach the other members of the group.
void share_changes(Handlers& table, const RoleDeps& s) {
  using proto::RequestCode;
  wrap_handlers(table,
                s,
                change_tables,
                {RequestCode::kUpdateAndCreateTopic,
                 RequestCode::kUpdateAndCreateTopicList,
                 RequestCode::kSetDraining,
                 RequestCode::kDeleteTopicInBroker,
                 RequestCode::kUpdateAndCreateSubscriptiongroup,
                 RequestCode::kUpdateAndCreateSubscriptiongroupList,
                 RequestCode::kDeleteSubscriptiongroup,
                 RequestCode::kInvokeBrokerToResetOffset,
                 RequestCode::kCloneGroupOffset});
  wrap_handlers(table, s, commit_offset, {RequestCode::kUpdateConsumerOffset});
  if (!s.role.replicated()) {
    return;
  }
  wrap_handlers(table,
                s,
                need_group_offset,
                {RequestCode::kQueryConsumerOffset, RequestCode::kUpdateConsumerOffset});
  wrap_handlers(table,
                s,
                need_queue_offset,
                {RequestCode::kGetMaxOffset,
                 RequestCode::kGetMinOffset,
                 RequestCode::kSearchOffsetByTimestamp});
  wrap_handlers(table,
                s,
                change_accounts,
                {RequestCode::kUpdateAndCreateAclConfig,
                 RequestCode::kDeleteAclConfig,
                 RequestCode::kUpdateGlobalWhiteAddrsConfig,
                 RequestCode::kAuthDeleteUser});
  wrap_handlers(table,
                s,
                change_users,
                {RequestCode::kAuthCreateUser,
                 RequestCode::kAuthUpdateUser,
                 RequestCode::kAuthCreateAcl,
                 RequestCode::kAuthUpdateAcl,
                 RequestCode::kAuthDeleteAcl});
}

}  // namespace

void add_role_handlers(Handlers& table, const RoleDeps& s) {
  using proto::RequestCode;
  table[RequestCode::kGetRoleStatus] = {Run::kQuery,
                                        [s](const Request&) { return status_after(s, ok()); },
                                        OnReplica::kServe,
                                        Needs::kNothing};
  table[RequestCode::kChangeRole] = {
      Run::kAdmin,
      [s](const Request& r) { return status_after(s, change_role(s, r.command)); },
      OnReplica::kServe,
      Needs::kNothing};
  table[RequestCode::kFenceMaster] = {
      Run::kAdmin,
      [s](const Request& r) { return status_after(s, fence_master(s, r.command)); },
      OnReplica::kServe,
      Needs::kNothing};
  table[RequestCode::kReplicationCommand] = {
      Run::kAdmin, handler(s, replication_command), OnReplica::kServe, Needs::kNothing};
  table[RequestCode::kGetReplicaState] = {
      Run::kQuery, handler(s, poll_replica_state), OnReplica::kServe, Needs::kNothing};
  table[proto::RequestCode::kSetDraining] = {Run::kAdmin, handler(s, change_draining)};
  share_changes(table, s);
}

}  // namespace tenon::broker

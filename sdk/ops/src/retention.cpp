#include "tenon/ops/retention.h"

#include "tenon/base/clock.h"
#include "tenon/base/units.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::ops {
namespace {

constexpr const char* kReserveTimeKey = "reserve.time";
constexpr const char* kCleanupPolicyKey = "cleanup.policy";
constexpr std::int64_t kReserveUnitMs = 3'600'000;

/// 0 = the broker's retention; nothing for a value that the broker rejects.
std::optional<std::int64_t> reserve_time_ms(const std::string& value) {
  if (const auto hours = proto::parse_int(value)) {
    return std::max(*hours, 0) * kReserveUnitMs;
  }
  const auto ms = parse_duration_ms(value);
  return ms ? std::optional(ms.value()) : std::nullopt;
}

Result<Retention> retention_on(const Cluster& cluster,
                               const std::string& broker,
                               const proto::TopicConfig& config) {
  TENON_TRY(
      const auto json,
      cluster.call_json(broker, {proto::RequestCode::kGetRetention, {{"topic", config.name}}}));
  const proto::JsonNode row = json.root()["topics"].at(0);
  const bool archived = row["archived"].boolean().value_or(false);
  return Retention{.own_ms = row["retentionMs"].integer().value_or(0),
                   .broker_ms = json.root()["brokerRetentionMs"].integer().value_or(0),
                   .compacted = row["compacted"].boolean().value_or(false),
                   .archived = archived,
                   .archived_bytes = row["archivedBytes"].integer(),
                   .archive_only_messages = row["archiveOnlyMessages"].integer(),
                   .oldest_ms = row["oldestMs"].integer(),
                   .problem = std::string(archived ? json.root()["problem"].string() : ""),
                   .inherited = inherited_attributes(config)};
}

/// @return what a topic loses by this retention of its own; empty if nothing
std::string loss_by_retention(const Retention& has, std::int64_t own_ms) {
  Retention next = has;
  next.own_ms = own_ms;
  const std::int64_t kept_ms = next.effective_ms().value_or(INT64_MAX);
  const bool may_have_older =
      has.oldest_ms ? system_clock().wall_ms() - *has.oldest_ms > kept_ms : has.archived;
  // The broker's retention goes by segments, so a topic can hold messages that are older than it.
  const bool shorter = has.own_ms == 0 ? own_ms != 0 : kept_ms < has.own_ms;
  if (!shorter || !may_have_older) {
    return {};
  }
  std::string loss =
      fmt::format("messages older than {} expire, consumed or not", format_duration_ms(kept_ms));
  if (has.archived && has.archive_only_messages != 0) {
    loss += fmt::format("; {} that only the archive has cannot be brought back",
                        has.archive_only_messages
                            ? "up to " + counted(*has.archive_only_messages, "message")
                            : "those");
  }
  return loss;
}

}  // namespace

std::optional<std::int64_t> Retention::effective_ms() const {
  if (own_ms > 0) {
    return own_ms;
  }
  return compacted ? std::nullopt : std::optional(broker_ms);
}

Retentions topic_retentions(const Cluster& cluster, const TopicConfigs& configs) {
  Retentions all;
  for (const auto& [broker, config] : configs) {
    if (cluster.missing().contains(broker)) {
      continue;
    }
    if (auto one = retention_on(cluster, broker, config)) {
      all.emplace(broker, std::move(one).value());
    }
  }
  return all;
}

Result<bool> has_archived_history(const Cluster& cluster,
                                  const std::string& broker,
                                  const proto::TopicConfig& config) {
  const auto has = retention_on(cluster, broker, config);
  if (has.has_error()) {
    return has.error().code == Errc::kUnsupported ? Result<bool>(false) : has.error();
  }
  return has.value().archived || has.value().archive_only_messages > 0;
}

void write_retentions(proto::JsonWriter& out, const Retentions& retentions) {
  const auto number = [&out](const char* key, std::optional<std::int64_t> value) {
    value ? out.key(key).value(*value) : out.key(key).null();
  };
  out.key("retention").begin_array();
  for (const auto& [broker, one] : retentions) {
    out.begin_object().member("broker", broker);
    number("retention_ms", one.effective_ms());
    out.member("own", one.own_ms > 0)
        .member("compacted", one.compacted)
        .member("archived", one.archived);
    number("archived_bytes", one.archived_bytes);
    number("oldest_ms", one.oldest_ms);
    out.member("problem", one.problem).key("without_effect").begin_object();
    for (const auto& [key, value] : one.inherited) {
      out.member(key, value);
    }
    out.end_object().end_object();
  }
  out.end_array();
}

Attributes inherited_attributes(const proto::TopicConfig& config) {
  const auto marks = config.extra.find("attributesInForce");
  Attributes in_force =
      marks == config.extra.end() ? Attributes{} : attributes_in({{"attributes", marks->second}});
  Attributes inherited;
  for (const auto& [key, value] : attributes_in(config.extra)) {
    const bool asks = (key == kReserveTimeKey && reserve_time_ms(value) != 0) ||
                      (key == kCleanupPolicyKey && value != "DELETE") ||
                      (key == kQueueChoiceKey && value == "KEY");
    if (asks && in_force[key] != value) {
      inherited.emplace(key, value);
    }
  }
  return inherited;
}

Result<std::string> reserve_time_of(const std::string& retention) {
  if (retention == "broker") {
    return std::string("-1");
  }
  const auto ms = parse_duration_ms(retention);
  if (!ms || ms.value() < 1000 || proto::parse_long(retention)) {
    return Error{
        Errc::kInvalid,
        "the retention must be 1s or more, with a unit as in 30m, 12h or 400d, or the word broker"};
  }
  return ms.value() % kReserveUnitMs == 0 ? std::to_string(ms.value() / kReserveUnitMs)
                                          : format_duration_ms(ms.value());
}

AttributeEdits retention_edits(const TopicChange& change) {
  AttributeEdits edits;
  if (const auto value = reserve_time_of(change.retention.value_or(""))) {
    edits[kReserveTimeKey] = value.value();
  }
  if (change.compact) {
    edits[kCleanupPolicyKey] = *change.compact ? "COMPACTION" : "DELETE";
  }
  return edits;
}

void warn_of_expiry(const Cluster& cluster,
                    const std::string& broker,
                    const proto::TopicConfig& has,
                    const AttributeEdits& edits,
                    Plan& plan) {
  const auto warn = [&](const std::string& loss) {
    if (!loss.empty()) {
      plan.warnings.push_back(fmt::format("{} on {}: {}", has.name, broker, loss));
      plan.expires = true;
    }
  };
  if (const auto it = edits.find(kCleanupPolicyKey);
      it != edits.end() && it->second == "COMPACTION" &&
      inherited_attributes(has).contains(kCleanupPolicyKey)) {
    warn("only the last message of each key stays, which cannot be undone");
  }
  const auto it = edits.find(kReserveTimeKey);
  if (const auto ms =
          it == edits.end() ? std::nullopt : reserve_time_ms(it->second.value_or("0"))) {
    if (const auto now = retention_on(cluster, broker, has)) {
      warn(loss_by_retention(now.value(), *ms));
    } else if (now.error().code != Errc::kUnsupported) {
      warn("what this expires is unknown: " + now.error().detail);
    }
  }
}

}  // namespace tenon::ops

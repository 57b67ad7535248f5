#include "tenon/feature/revive_log.h"

#include "tenon/proto/json.h"

#include <algorithm>
#include <limits>
#include <optional>

namespace tenon::feature {
namespace {

/// Of times and offsets, so that the sum of two is a number.
constexpr std::int64_t kReviveNumberMax = std::int64_t{1} << 61;
constexpr std::int64_t kCheckPointMessagesMax = 127;  // a Java byte
constexpr std::size_t kCheckPointBits = 32;

std::optional<std::int64_t> revive_number(const proto::JsonNode& node,
                                          std::int64_t max = kReviveNumberMax) {
  const auto value = node.integer();
  return value && *value >= 0 && *value <= max ? value : std::nullopt;
}

Result<> read_check_point(const proto::JsonNode& root, ReviveRecord& out) {
  const auto start = revive_number(root["so"]);
  const auto count = revive_number(root["n"], kCheckPointMessagesMax);
  const auto invisible_ms = root["it"].integer();
  if (!start || !count || !invisible_ms) {
    return Error{Errc::kInvalid, "a check point needs so, n and it"};
  }
  out.check_point = true;
  out.invisible_ms = std::clamp<std::int64_t>(*invisible_ms, 0, kReviveNumberMax);
  out.rewrites = revive_number(root["rp"]).value_or(0);
  const auto acknowledged = static_cast<std::uint32_t>(root["bm"].integer().value_or(0));
  const proto::JsonNode distances = root["d"];
  for (std::size_t i = 0; i < static_cast<std::size_t>(*count); ++i) {
    const auto distance =
        distances.size() == 0 ? static_cast<std::int64_t>(i) : revive_number(distances.at(i));
    if (!distance) {
      return Error{Errc::kInvalid, "d of a check point does not name n offsets"};
    }
    if (i >= kCheckPointBits || ((acknowledged >> i) & 1U) == 0) {
      out.offsets.push_back(*start + *distance);
    }
  }
  return ok();
}

Result<> read_acknowledgement(const proto::JsonNode& root, bool batch, ReviveRecord& out) {
  const proto::JsonNode list = root["aol"];
  for (std::size_t i = 0; i < (batch ? list.size() : 1); ++i) {
    const auto offset = revive_number(batch ? list.at(i) : root["ao"]);
    if (!offset) {
      return Error{Errc::kInvalid, "an acknowledgement names no offset"};
    }
    out.offsets.push_back(*offset);
  }
  return ok();
}

}  // namespace

Result<ReviveRecord> parse_revive_record(std::string_view tag, std::string_view body) {
  if (tag != "ck" && tag != "ack" && tag != "bAck") {
    return Error{Errc::kInvalid, "the tag is none of ck, ack and bAck"};
  }
  TENON_TRY(const auto document, proto::JsonDocument::parse(body));
  const proto::JsonNode root = document.root();
  const auto queue_id = revive_number(root["q"], std::numeric_limits<std::int32_t>::max());
  const auto pop_ms = revive_number(root["pt"]);
  if (root["c"].string().empty() || root["t"].string().empty() || !queue_id || !pop_ms) {
    return Error{Errc::kInvalid, "a record needs c, t, q and pt"};
  }
  ReviveRecord out{.queue = {std::string(root["c"].string()),
                             std::string(root["t"].string()),
                             static_cast<std::int32_t>(*queue_id)},
                   .pop_ms = *pop_ms};
  TENON_TRY(tag == "ck" ? read_check_point(root, out)
                        : read_acknowledgement(root, tag == "bAck", out));
  return out;
}

void Unacknowledged::add(const ReviveRecord& check_point) {
  auto& holds = queues_[check_point.queue];
  for (const std::int64_t offset : check_point.offsets) {
    Hold& hold = holds[{offset, check_point.pop_ms}];
    hold.visible_ms = std::max(hold.visible_ms, check_point.pop_ms + check_point.invisible_ms);
    hold.rewrites = std::max(hold.rewrites, check_point.rewrites);
  }
}

void Unacknowledged::settle(const ReviveRecord& record) {
  const auto queue = queues_.find(record.queue);
  if (queue == queues_.end()) {
    return;
  }
  for (const std::int64_t offset : record.offsets) {
    const auto hold = queue->second.find({offset, record.pop_ms});
    // A check point is rewritten when the copy has failed.
    if (hold != queue->second.end() &&
        (!record.check_point || hold->second.rewrites <= record.rewrites)) {
      queue->second.erase(hold);
    }
  }
}

std::map<ReviveQueue, std::vector<Unacknowledged::Message>> Unacknowledged::messages() const {
  std::map<ReviveQueue, std::vector<Message>> all;
  for (const auto& [queue, holds] : queues_) {
    for (const auto& [popped, hold] : holds) {
      std::vector<Message>& list = all[queue];
      if (!list.empty() && list.back().offset == popped.first) {
        list.pop_back();
      }
      list.push_back({popped.first, popped.second, hold.visible_ms});
    }
  }
  return all;
}

}  // namespace tenon::feature

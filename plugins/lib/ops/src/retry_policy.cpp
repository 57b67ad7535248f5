#include "tenon/ops/retry_policy.h"

#include "tenon/base/similar.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

namespace tenon::ops {
namespace {

constexpr std::string_view kCustomizedMember = "customizedRetryPolicy";
constexpr std::string_view kExponentialMember = "exponentialRetryPolicy";

Error bad_policy(std::string_view why) {
  return {Errc::kInvalid, fmt::format("retry_policy: {}", why)};
}

bool is_given(const proto::JsonNode& node) {
  return node.present() && !node.is_null();
}

bool is_at_least(const proto::JsonNode& node, std::int64_t min) {
  const auto number = proto::parse_long(node.dump());
  return number && *number >= min;
}

Result<> check_members(const proto::JsonNode& node,
                       std::string_view name,
                       const std::vector<std::string_view>& known) {
  if (!node.is_object()) {
    return bad_policy(fmt::format("{} must be a JSON object", name));
  }
  for (std::size_t i = 0; i < node.size(); ++i) {
    if (const std::string_view key = node.member(i).first; std::ranges::count(known, key) == 0) {
      return bad_policy(fmt::format("unknown member \"{}\"{}; {} has {}",
                                    key,
                                    did_you_mean(key, known),
                                    name,
                                    fmt::join(known, ", ")));
    }
  }
  return ok();
}

Result<> check_customized(const proto::JsonNode& rule) {
  TENON_TRY(check_members(rule, kCustomizedMember, {"next"}));
  const proto::JsonNode next = rule["next"];
  bool sound = !is_given(next) || (next.is_array() && next.size() > 0);
  for (std::size_t i = 0; sound && i < next.size(); ++i) {
    sound = is_at_least(next.at(i), 0);
  }
  return sound ? Result<>(ok()) : bad_policy("next must list milliseconds, as in [1000, 5000]");
}

Result<> check_exponential(const proto::JsonNode& rule) {
  TENON_TRY(check_members(rule, kExponentialMember, {"initial", "max", "multiplier"}));
  for (std::size_t i = 0; i < rule.size(); ++i) {
    if (const auto [key, value] = rule.member(i); is_given(value) && !is_at_least(value, 1)) {
      return bad_policy(fmt::format("{} must be a whole number above 0", key));
    }
  }
  return ok();
}

}  // namespace

Result<> check_retry_policy(std::string_view json) {
  const auto document = proto::JsonDocument::parse(json);
  if (document.has_error() || !document.value().root().is_object()) {
    return Error{Errc::kInvalid, "retry_policy must be a JSON object"};
  }
  const proto::JsonNode policy = document.value().root();
  TENON_TRY(check_members(policy, "it", {"type", kCustomizedMember, kExponentialMember}));
  const bool exponential = policy["type"].string() == "EXPONENTIAL";
  if (is_given(policy["type"]) && !exponential && policy["type"].string() != "CUSTOMIZED") {
    return bad_policy("type must be CUSTOMIZED or EXPONENTIAL");
  }
  if (is_given(policy[kCustomizedMember])) {
    TENON_TRY(check_customized(policy[kCustomizedMember]));
  }
  if (is_given(policy[kExponentialMember])) {
    TENON_TRY(check_exponential(policy[kExponentialMember]));
  }
  // RocketMQ's tools may write both.
  const std::string_view used = exponential ? kExponentialMember : kCustomizedMember;
  const std::string_view other = exponential ? kCustomizedMember : kExponentialMember;
  if (is_given(policy[other]) && !is_given(policy[used])) {
    return bad_policy(
        fmt::format("{} needs the type {}", other, exponential ? "CUSTOMIZED" : "EXPONENTIAL"));
  }
  return ok();
}

}  // namespace tenon::ops

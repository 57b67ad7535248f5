#include "feature/declared_attributes.h"

#include "tables/groups.h"
#include "tables/topics.h"

#include "tenon/host/call.h"
#include "tenon/proto/bodies_admin.h"

#include <fmt/format.h>

namespace tenon::broker {
namespace {

Result<> check_declared_name(std::string_view name) {
  if (name.empty() ||
      name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-") != std::string_view::npos) {
    return Error{
        Errc::kInvalid,
        fmt::format("the attribute or capability \"{}\" needs a name of [a-z0-9._-]", name)};
  }
  return ok();
}

auto attribute_check_of(const Feature& feature, std::uint32_t table) {
  return [&feature, table](std::string_view name, std::string_view before, std::string_view after) {
    const tenon_attribute_change change{
        sizeof change, table, host::abi_str(name), host::abi_str(before), host::abi_str(after)};
    return call_feature(feature,
                        &tenon_feature::check_attributes,
                        "check_attributes",
                        host::kControlBudget,
                        &change);
  };
}

void put_amended(void* ctx, const tenon_kv* pairs, std::size_t n) noexcept {
  for (const auto& [key, value] : std::span(pairs, n)) {
    AttributeChange change{std::string(host::text(key)), std::string(host::text(value))};
    if (char& sign = change.key[change.key.starts_with('?') ? 1 : 0]; sign == '=') {
      sign = '+';
      change.copied = true;
    }
    static_cast<AttributeChanges*>(ctx)->push_back(std::move(change));
  }
}

Result<> ask_to_amend(const Feature& feature,
                      const proto::TopicConfig* old,
                      const proto::TopicConfig& next,
                      AttributeChanges& changes) {
  AttributeChanges shown = changes;
  std::vector<tenon_kv> pairs;
  for (AttributeChange& change : shown) {
    change.key.replace(0, 1, 1, change.copied ? '=' : change.key[0]);
    pairs.push_back({host::abi_str(change.key), host::abi_str(change.value)});
  }
  const std::string before = old == nullptr ? "" : proto::encode(*old);
  const std::string after = proto::encode(next);
  const tenon_attribute_change topic{sizeof topic,
                                     TENON_CONFIG_TOPIC,
                                     host::abi_str(next.name),
                                     host::abi_str(before),
                                     host::abi_str(after)};
  AttributeChanges amended;
  const tenon_sink out{sizeof out, 0, &amended, put_amended};
  host::ErrorBuffer error;
  const host::Call call(feature.api.meter->plugin(), "amend_attributes", host::kControlBudget);
  const tenon_status status = feature.api->amend_attributes(
      feature.api.self, &topic, pairs.data(), pairs.size(), &out, error.raw());
  if (status == TENON_OK) {
    changes = std::move(amended);
  }
  return status < 0 ? Result<>(error.make_error(status)) : ok();
}

}  // namespace

Result<> take_attributes(const Feature& feature) {
  auto& topics = feature.host.deps().topics.attribute_rules();
  auto& groups = feature.host.deps().groups.attribute_rules();
  Capabilities& capabilities = feature.host.capabilities();
  for (const std::string& name : feature.declared.capabilities) {
    TENON_TRY(check_declared_name(name));
    capabilities.add(name);
  }
  for (AttributeRule rule : feature.declared.attributes) {
    TENON_TRY(check_declared_name(rule.key));
    rule.triggers = (rule.flags & TENON_ATTRIBUTE_TRIGGER) != 0 ? 1U << feature.index : 0;
    if ((rule.flags & TENON_ATTRIBUTE_GUARDED) != 0) {
      capabilities.add(rule.key);
      rule.guard = [&capabilities, key = rule.key] { return capabilities.check_all(key); };
    }
    if (rule.table > TENON_CONFIG_GROUP) {
      return Error{Errc::kInvalid, fmt::format("the attribute {} has an unknown table", rule.key)};
    }
    if (!(rule.table == TENON_CONFIG_TOPIC ? topics.add(rule) : groups.add(rule))) {
      return Error{Errc::kInvalid, fmt::format("the attribute {} is declared already", rule.key)};
    }
  }
  if (feature.api->amend_attributes != nullptr) {
    topics.add_amend(std::bind_front(ask_to_amend, std::cref(feature)));
  }
  if (feature.api->check_attributes != nullptr) {
    topics.add_check(attribute_check_of(feature, TENON_CONFIG_TOPIC));
    groups.add_check(attribute_check_of(feature, TENON_CONFIG_GROUP));
  }
  return ok();
}

void tolerate_rocketmq_attributes(const FeatureDeps& deps) {
  deps.topics.attribute_rules().add({.key = "cleanup.policy", .values = "DELETE"});
  deps.topics.attribute_rules().add({.key = "reserve.time", .values = "-1"});
  deps.topics.attribute_rules().add({.key = "lite.topic.expiration"});
  for (const char* key : {"priority.factor", "lite.bind.topic", "request.mode.", "pop.share."}) {
    deps.groups.attribute_rules().add({.key = key});
  }
}

void warn_of_ignored_attributes(const FeatureDeps& deps) {
  deps.topics.published().get()->for_each([&](const TopicPtr& topic) {
    deps.topics.attribute_rules().warn_of_ignored(topic->config());
  });
  deps.groups.published().get()->for_each(
      [&](const GroupPtr& group) { deps.groups.attribute_rules().warn_of_ignored(*group); });
}

}  // namespace tenon::broker

// Asks the features before a request changes a consumer group (tenon_feature.check_group).
#include "admin/handlers.h"
#include "client/channel.h"
#include "feature/features.h"

#include "tenon/proto/check_codes.h"

namespace tenon::broker {
namespace {

/// @param field  names the group; empty: the body has its settings, or a list of them
Result<> ask_guards_of_group(const Features& features,
                             const Request& request,
                             std::string_view field) {
  if (!field.empty()) {
    return features.check_group(request.command.field(field).value_or(""));
  }
  TENON_TRY(const auto document, parse_json_body(request));
  const proto::JsonNode list = document.root()["groupConfigList"];
  for (std::size_t i = 0; i < list.size(); ++i) {
    TENON_TRY(features.check_group(list.at(i)["groupName"].text().value_or("")));
  }
  return features.check_group(document.root()["groupName"].text().value_or(""));
}

}  // namespace

void guard_group_handlers(Handlers& table, const Features& features) {
  using C = proto::RequestCode;
  constexpr std::pair<std::int32_t, std::string_view> kChanges[] = {
      {C::kUpdateConsumerOffset, "consumerGroup"},
      {C::kInvokeBrokerToResetOffset, "group"},
      {C::kCloneGroupOffset, "destGroup"},
      {C::kDeleteSubscriptiongroup, "groupName"},
      {proto::CheckCode::kGroupDeletion, "groupName"},
      {C::kUpdateAndCreateSubscriptiongroup, ""},
      {C::kUpdateAndCreateSubscriptiongroupList, ""},
      {proto::CheckCode::kGroups, ""}};
  for (const auto& change : kChanges) {
    Handler& serve = table.at(change.first).handler;
    serve = [&features, field = change.second, inner = serve](const Request& r) {
      const bool asks = features.guards_groups() && !is_own(*r.connection);
      const Result<> allowed = asks ? ask_guards_of_group(features, r, field) : ok();
      return allowed ? inner(r) : system_error(allowed.error());
    };
  }
}

}  // namespace tenon::broker

#include "audit.h"

#include "authenticate.h"
#include "authorize.h"

#include "tenon/proto/check_codes.h"
#include "tenon/proto/codes.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <array>
#include <string_view>
#include <vector>

#include <arpa/inet.h>

namespace tenon::acl {

bool is_audited(const Rule& rule, const proto::CommandView& request) {
  if (rule.need == Need::kSend) {
    return !journaled_groups(rule, request).empty();
  }
  // Consumers commit all the time.
  return (rule.actions & (kCreate | kUpdate | kDelete)) != 0 &&
         rule.code != proto::RequestCode::kUpdateConsumerOffset && !proto::is_check(rule.code);
}

std::string audited_object(const Rule& rule, const proto::CommandView& request) {
  std::vector<std::string> names;
  if (rule.need == Need::kTopicList || rule.need == Need::kGroupConfig ||
      rule.need == Need::kGroupList) {
    for (const Resource& resource : administered(rule, request, "")) {
      names.push_back(resource.name);
    }
  }
  for (const std::string_view field : std::array<std::string_view, 6>{
           rule.topic, rule.group, "username", "subject", "resource", "accessKey"}) {
    if (const auto name = request.field(field); name && !field.empty()) {
      names.emplace_back(*name);
    }
  }
  for (const std::string_view group : journaled_groups(rule, request)) {
    names.emplace_back(group);
  }
  return shown(fmt::format("{}", fmt::join(names, ",")));
}

std::string address_text(const tenon_addr& peer) {
  std::array<char, INET6_ADDRSTRLEN> text{};
  ::inet_ntop(peer.family == 6 ? AF_INET6 : AF_INET, peer.ip, text.data(), text.size());
  return text.data();
}

}  // namespace tenon::acl

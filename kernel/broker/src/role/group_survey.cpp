#include "role/group_survey.h"

#include "role/routed_members.h"

#include "tenon/host/thread_tag.h"
#include "tenon/proto/bodies.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <sstream>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::milliseconds kSurveyTimeout{5'000};

/// From its start and "[ 0 days, 1 hours, 2 minutes, 3 seconds ]".
std::optional<double> wall_ms_in(proto::KvTable& table) {
  std::istringstream in(table["bootTimestamp"] + " " + table["runtime"]);
  double sum_ms = 0;
  for (const double unit_ms : {1, 86'400'000, 3'600'000, 60'000, 1'000}) {
    double count = 0;
    std::string word;
    in >> count >> word;
    sum_ms += count * unit_ms;
  }
  return in && sum_ms >= 0 ? std::optional(sum_ms) : std::nullopt;
}

Result<GroupSurvey::Member> survey_member(PeerClient& rpc, const std::string& address) {
  proto::Command request;
  request.code = proto::RequestCode::kGetBrokerRuntimeInfo;
  TENON_TRY(const auto response, rpc.call_blocking(address, std::move(request), kSurveyTimeout));
  if (response.code != proto::ResponseCode::kSuccess) {
    return Error{Errc::kDenied, fmt::format("code {}, {:.200}", response.code, response.remark)};
  }
  TENON_TRY(auto table, proto::decode_kv_table(response.body));
  const auto read = [&](const char* key, auto& value) {
    return !(std::istringstream(table[key]) >> value).fail();
  };
  GroupSurvey::Member member{.address = address, .wall_ms = wall_ms_in(table)};
  double queues_ratio = 0;
  if (!read("commitLogMinOffset", member.log_min) || !read("commitLogMaxOffset", member.log_end) ||
      !read("commitLogDiskRatio", member.disk_ratio) ||
      !read("consumeQueueDiskRatio", queues_ratio)) {
    return Error{Errc::kInvalid, "its runtime table lacks the bounds of its log or its disk use"};
  }
  member.disk_ratio = std::max(member.disk_ratio, queues_ratio);
  return member;
}

}  // namespace

std::function<GroupSurvey()> group_surveyor(const BrokerConfig& config,
                                            PeerClient& rpc,
                                            const Role& role,
                                            const std::string& self) {
  return [&config, &rpc, &role, self, known = std::set<std::string>()]() mutable {
    const host::ThreadTag worker(TENON_AT_WORKER);
    if (auto routed = routed_members(config, rpc, kSurveyTimeout); !routed.empty()) {
      known = std::move(routed);
    }
    proto::KvTable own = role.status().runtime_keys();
    known.insert(role.master_address());
    known.erase("");
    known.erase(self);
    GroupSurvey survey{.silence = known.empty() ? "no other broker of the group is known" : "",
                       .alone = own["brokerRole"] != "SLAVE" && own["haConnectionCount"] == "0"};
    for (const std::string& address : known) {
      if (auto member = survey_member(rpc, address)) {
        survey.members.push_back(std::move(member).value());
      } else {
        survey.silence = fmt::format("{} does not say: {}", address, member.error().detail);
      }
    }
    return survey;
  };
}

}  // namespace tenon::broker

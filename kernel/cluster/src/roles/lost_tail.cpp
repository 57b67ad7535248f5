#include "roles/lost_tail.h"

#include "tenon/base/log.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::milliseconds kReplicaWaitStep{200};
constexpr std::chrono::seconds kLeaveLeadTimeout{30};

void leave_lead_to(const Member& member, PeerClient& rpc, std::string_view why) {
  proto::Command request;
  request.code = proto::RequestCode::kChangeRole;
  request.set("role", "master").set("force", "true");
  const auto response = rpc.call_blocking(member.address, std::move(request), kLeaveLeadTimeout);
  log_warn(
      "broker",
      "a replica has log that this master lacks, and is asked to lead replica={} reason=\"{}\" "
      "outcome=\"{}\"",
      member.address,
      why,
      !response                                                ? response.error().detail
      : response.value().code == proto::ResponseCode::kSuccess ? "promoted"
                                                               : response.value().remark);
}

}  // namespace

std::vector<Member> regain_lost_tail(const Mastership& node,
                                     FitnessCheck& fitness,
                                     const StoredRole& role) {
  const host::ThreadTag worker(TENON_AT_WORKER);
  const RoleDeps& d = node.deps();
  const auto deadline =
      std::chrono::steady_clock::now() + std::chrono::milliseconds(d.config.peer.replica_wait_ms);
  std::set<std::string> known;
  for (const auto& [address, id] : role.replicas) {
    known.insert(address);
  }
  // A new store lacks the accounts and the features' progress too, and copying all could take hours.
  const bool is_new = known.empty() && d.log.log_bounds().end == 0;
  const auto has_other_master = [&](const Member& m) {
    return m.responds && (m.said.master || m.said.epoch > role.epoch);
  };
  if (d.offset_check.crashed() && !known.empty()) {
    log_info("broker",
             "this master may have lost its tail, and asks its replicas first wait_ms={}",
             d.config.peer.replica_wait_ms);
    fitness.miss_tail_of(role.replicas);
  }
  for (;; std::this_thread::sleep_for(kReplicaWaitStep)) {
    std::vector<Member> members = fitness.survey(known);
    const bool is_late = std::chrono::steady_clock::now() >= deadline;
    const std::uint64_t end = d.log.log_bounds().frame_end;
    const Member* longer = fitter_member({}, end, members);
    if (std::ranges::any_of(members, has_other_master) ||
        (longer == nullptr && (is_late || !fitness.current().has(Doubt::kTail)))) {
      return members;
    }
    if (longer == nullptr) {
      continue;
    }
    const bool can_fetch = !is_new && longer->said.log_min <= end;
    const Result<> fetched = can_fetch ? fitness.member_log().fetch_tail(*longer)
                                       : Error{Errc::kNotFound, "this store is new, or too old"};
    if (fetched) {
      log_warn("broker",
               "the lost tail of the log is fetched from a replica replica={} from={} to={}",
               longer->address,
               end,
               longer->said.committed);
      continue;
    }
    d.offset_check.expect_lost_tail();
    if (is_late || !can_fetch) {
      leave_lead_to(*longer, fitness.member_log().rpc, fetched.error().detail);
      return fitness.survey();
    }
    // If it has died meanwhile, it is waited for.
    fitness.miss_tail_of({{longer->address, longer->said.replica_id}});
  }
}

}  // namespace tenon::broker

#include "succession.h"

#include "tenon/base/check.h"

#include <fmt/format.h>

#include <algorithm>
#include <tuple>

namespace tenon::raft {

namespace {

/// A base waits this long for the broker to judge its node, or for a fitter node to start.
constexpr std::uint32_t kVerdictSeconds = 5;
/// It waits this long for a fitter node to catch up, if the group commits meanwhile.
constexpr std::uint32_t kCatchUpSeconds = 600;

}  // namespace

void Succession::Backoff::begin(Tick now) {
  const Tick longest = 64 * first_;
  length_ = now > until_ + longest ? first_ : std::clamp(2 * length_, first_, longest);
  until_ = now + length_;
}

std::string Succession::doubtful_members() const {
  std::string all;
  for (const Member& member : node_.members().list) {
    const bool self = member.id == node_.settings.node;
    const Doubt& told = self ? doubt_ : peers_.of(member.id).report.doubt;
    if (told.rank != 0 && (self || peers_.is_present(member.id))) {
      all += fmt::format(
          "{}node {} (rank {}): {}", all.empty() ? "" : "; ", member.id, told.rank, told.reason);
    }
  }
  return all;
}

void Succession::tick() {
  if (node_.library->status().leader != 0) {
    first_campaign_ = 0;
  }
  if (node_.led_term == 0) {
    attempts_ = Backoff(node_.seconds(1));
  }
  std::erase_if(needs_base_since_, [this](const auto& waiting) {
    return node_.led_term == 0 || !peers_.is_present(waiting.first) ||
           peers_.acked_offset(waiting.first);
  });
}

bool Succession::any_present_voter(const std::function<bool(NodeId)>& matches) const {
  return std::any_of(
      node_.members().list.begin(), node_.members().list.end(), [&](const Member& m) {
        return m.voter && peers_.is_present(m.id) && matches(m.id);
      });
}

bool Succession::others_are_registered() const {
  return any_present_voter([this](NodeId id) { return peers_.of(id).report.registered; });
}

bool Succession::can_lead(NodeId id) const {
  return peers_.of(id).report.fit && guard_.missing_capabilities_of(id).empty();
}

bool Succession::is_fitter(NodeId id) const {
  const Report& report = peers_.of(id).report;
  if (report.doubt.rank >= doubt_.rank || !can_lead(id)) {
    return false;
  }
  const bool hidden =
      !report.registered && (node_.env.broker.is_registered() || others_are_registered());
  return !(hidden || report.failed_as_leader) || !node_.keeps(Rule::kPassOverFailedLeaders);
}

/// Only the first campaign is dropped. The second comes after two election timeouts at the earliest,
/// when every fit node has had its first. The library's clock must run on, or this node would not vote.
bool Succession::holds_back_campaign() {
  if (first_campaign_ == 0) {
    first_campaign_ = node_.now;
  }
  return first_campaign_ == node_.now && node_.keeps(Rule::kFitNodesCampaignFirst) &&
         any_present_voter([this](NodeId id) { return is_fitter(id); });
}

bool Succession::holds_back_base(NodeId to) {
  needs_base_since_.try_emplace(to, node_.now);
  return is_base_held_back(to);
}

bool Succession::is_base_held_back(NodeId to) const {
  const auto since = needs_base_since_.find(to);
  return since != needs_base_since_.end() && node_.now - since->second < base_delay(to) &&
         node_.keeps(Rule::kHoldBackBase);
}

Tick Succession::base_delay(NodeId to) const {
  const std::uint64_t start = node_.index.start();
  const std::uint64_t follower_end = peers_.of(to).report.log_end;
  // Such a node can take over without needing a base itself.
  const auto has_more = [&](NodeId id) {
    const Report& report = peers_.of(id).report;
    return id != to && report.log_start.value_or(0) < start && report.log_end >= start;
  };
  if (forced_term_ != node_.led_term &&
      any_present_voter([&](NodeId id) { return has_more(id) && is_fitter(id); })) {
    const bool commits = peers_.is_majority(
        [this](NodeId id) { return peers_.is_present(id) && peers_.acked_offset(id); });
    // Without a commit, a hand-over first waits for two election timeouts.
    return commits ? node_.seconds(kCatchUpSeconds)
                   : node_.seconds(kVerdictSeconds) + Tick{2} * node_.settings.election_ticks;
  }
  const auto continues = [&](NodeId id) {
    return has_more(id) && peers_.of(id).report.log_start.value_or(UINT64_MAX) <= follower_end;
  };
  const bool discards = follower_end != 0 && start != 0;
  return discards && (doubt_.rank != 0 || any_present_voter(continues))
             ? node_.seconds(kVerdictSeconds)
             : 0;
}

NodeId Succession::best_successor(const std::function<bool(NodeId)>& eligible) const {
  const auto merit = [this](NodeId id) {
    const Peer& other = peers_.of(id);
    return std::tuple(-other.report.doubt.rank,
                      other.report.registered,
                      other.heard + 2 >= node_.now,
                      node_.library->matched(id));
  };
  NodeId best = 0;
  for (const Member& member : node_.members().list) {
    if (member.voter && peers_.is_in_sync(member.id) && can_lead(member.id) &&
        (!eligible || eligible(member.id)) && (best == 0 || merit(member.id) > merit(best))) {
      best = member.id;
    }
  }
  return best;
}

NodeId Succession::try_fitter_successor() {
  TENON_CHECK(node_.led_term != 0, "a node that does not lead looks for a successor");
  if (std::exchange(attempted_in_term_, 0) == node_.led_term) {
    attempts_.begin(node_.now);
  }
  if (doubt_.rank == 0 || forced_term_ == node_.led_term || attempts_.lasts(node_.now) ||
      !node_.keeps(Rule::kYieldToFitter)) {
    return 0;
  }
  const NodeId to = best_successor([this](NodeId id) { return is_fitter(id); });
  attempted_in_term_ = to != 0 ? node_.led_term : 0;
  return to;
}

}  // namespace tenon::raft

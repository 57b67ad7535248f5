#include "retention/consent.h"

#include "tenon/base/log.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::int64_t kClockSlackMs = 60'000;
/// A broker that is silent for the shorter of these is not just restarting, and stops counting.
constexpr std::int64_t kSilentRounds = 30;
constexpr std::int64_t kSilentMaxMs = 300'000;

}  // namespace

std::uint32_t short_pct_of(const tenon_retention& policy) {
  return policy.disk_force_pct == 0 ? 100 : std::min(policy.disk_force_pct, policy.disk_full_pct);
}

void GroupConsent::consult(std::function<GroupSurvey()> survey) {
  survey_ = {};
  surveyor_ = std::move(survey);
}

void GroupConsent::prepare_next(bool is_needed) {
  if (!is_needed) {
    silent_since_ms_.reset();
    log_ends_.reset();
  } else if (surveyor_ && !survey_.valid()) {
    survey_ = std::async(std::launch::async, std::ref(surveyor_));
  }
}

void GroupConsent::note_log_ends(const GroupSurvey& group,
                                 const tenon_retention& policy,
                                 bool waits) {
  if (!waits || !log_ends_) {
    log_ends_.emplace();
  }
  for (const GroupSurvey::Member& member : group.members) {
    const bool copies = member.disk_ratio <= policy.disk_full_pct / 100.0 &&
                        std::cmp_greater_equal(member.log_end, log_.log_bounds().min_phys);
    (*log_ends_)[member.address] =
        copies ? static_cast<std::uint64_t>(member.log_end) : TENON_NO_LIMIT;
  }
}

Consent GroupConsent::of_group(const tenon_retention& policy) {
  if (!survey_.valid() || survey_.wait_for(std::chrono::seconds(0)) != std::future_status::ready) {
    return {policy.now_ms, 0, 0, objection_};
  }
  const GroupSurvey group = survey_.get();
  const std::int64_t asked_ms = steady_ms(clock_);
  silent_since_ms_ =
      group.silence.empty() ? std::nullopt : std::optional(silent_since_ms_.value_or(asked_ms));
  const bool waits =
      silent_since_ms_ &&
      asked_ms - *silent_since_ms_ < std::min(kSilentRounds * config_.round_ms, kSilentMaxMs);
  note_log_ends(group, policy, waits);
  Consent consent{policy.now_ms, policy.max_files, policy.max_files, group.silence};
  if (waits || (group.members.empty() && !group.alone)) {
    consent.forced_files = 0;
  }
  if (group.members.empty()) {
    consent.expired_files =
        waits && (policy.flags & TENON_RETENTION_MANUAL) == 0 ? 0 : policy.max_files;
    return consent;
  }
  const auto min = static_cast<std::int64_t>(log_.log_bounds().min_phys);
  const auto now_ms = static_cast<double>(policy.now_ms);
  double latest_ms = 0;
  consent.gone_files = waits ? 0 : policy.max_files;
  for (const GroupSurvey::Member& member : group.members) {
    latest_ms = std::max(latest_ms, member.wall_ms.value_or(now_ms));
    // What lets the master delete, such as the archive's marker, may be at the end of its log.
    if (member.is_master && std::cmp_less_equal(member.log_end, log_.log_bounds().dispatched)) {
      consent.master_min = static_cast<std::uint64_t>(std::max<std::int64_t>(member.log_min, 0));
    }
    // Trap: the first to clean has room again. The others may delete as much as it has.
    const auto gone =
        static_cast<std::uint64_t>(std::max(member.log_min, min) - min) / log_.info().segment_bytes;
    consent.gone_files =
        static_cast<std::uint32_t>(std::min<std::uint64_t>(consent.gone_files, gone));
    if (member.disk_ratio <= short_pct_of(policy) / 100.0 && member.log_end >= min &&
        gone < consent.forced_files) {
      consent.forced_files = static_cast<std::uint32_t>(gone);
      consent.objection = member.address + " has room";
    }
  }
  const bool ahead = now_ms - latest_ms > static_cast<double>(config_.round_ms + kClockSlackMs);
  consent.now_ms = ahead ? static_cast<std::int64_t>(latest_ms) : policy.now_ms;
  if (!std::exchange(clock_ahead_, ahead) && ahead) {
    log_warn(
        "broker",
        "this clock is ahead of all others in the group, and retention goes by theirs seconds={}",
        (policy.now_ms - consent.now_ms) / 1000);
  }
  return consent;
}

/// A node that doubts its content or its settings is never the first to delete a segment. Nor is one that
/// doubts its clock, until the disk fills: retention can go by the earlier clock.
Consent GroupConsent::ask(const tenon_retention& policy, bool needs_room) {
  Consent consent{policy.now_ms, policy.max_files, policy.max_files};
  if (log_.is_replicated()) {
    consent = of_group(policy);
    objection_ = consent.objection;
    consent.consumed_below = log_ends_ ? TENON_NO_LIMIT : 0;
    for (const auto& [address, end] : log_ends_.value_or(decltype(log_ends_)::value_type())) {
      consent.consumed_below = std::min(consent.consumed_below, end);
    }
  }
  const Doubts& doubts = log_.doubts();
  consent.now_ms = std::min(consent.now_ms, doubts.group_ms(consent.now_ms));
  if (doubts.has(Doubt::kContent) || doubts.has(Doubt::kTables) || doubts.has(Doubt::kSupport) ||
      (doubts.has(Doubt::kClock) && !needs_room)) {
    consent.expired_files = std::min(consent.expired_files, consent.gone_files);
    consent.forced_files = std::min(consent.forced_files, consent.gone_files);
    consent.consumed_below =
        std::min(consent.consumed_below,
                 log_.log_bounds().min_phys + consent.gone_files * log_.info().segment_bytes);
    consent.objection =
        "this node keeps expired messages too, because its log, metadata, plug-ins or clock may be "
        "wrong; see its findings";
  }
  return consent;
}

}  // namespace tenon::broker

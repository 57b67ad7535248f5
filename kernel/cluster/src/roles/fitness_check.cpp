#include "roles/fitness_check.h"

#include "feature/features.h"
#include "roles/routed_members.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/base/json_file.h"
#include "tenon/base/log.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::milliseconds kFitnessPeriod{2'000};
constexpr std::chrono::milliseconds kMembersTimeout{2'000};
constexpr std::chrono::milliseconds kRoutesTimeout{1'000};
constexpr std::int64_t kRoutesPeriodMs = 10'000;
constexpr std::int64_t kJudgeAgainMs = 5'000;
/// The deletion of a topic reaches a replica sooner than this.
constexpr std::int64_t kQueuesGraceMs = 10'000;
/// What happens to all members alike reaches them at different moments. It should move no lead.
constexpr std::chrono::seconds kDoubtGrace{3};

std::filesystem::path members_path(const RoleDeps& d) {
  return d.config.store_root / "config" / "members.json";
}

}  // namespace

void FitnessCheck::connect(PeerClient& rpc, std::string self) {
  rpc_ = &rpc;
  self_ = std::move(self);
  min_at_start_ = d_.log.log_bounds().min_phys;
  const std::scoped_lock saving(save_mutex_);
  const auto loaded = load_json_file(
      members_path(d_), [this](std::string_view text) TENON_REQUIRES(save_mutex_) -> Result<> {
        TENON_TRY(saved_, decode_members(text));
        return ok();
      });
  if (loaded.has_error()) {
    log_warn("broker", "the members are looked up again reason=\"{}\"", loaded.error().detail);
  }
  const std::scoped_lock lock(mutex_);
  own_.unheard = saved_.tails;
  own_.unheard.erase(self_);
  own_.heads = saved_.heads;
  own_.heads.erase(self_);
}

void FitnessCheck::start() {
  worker_.start("fitness", [this] { run(); });
}

void FitnessCheck::stop() {
  if (worker_.running()) {
    worker_.stop();
    save();
  }
}

void FitnessCheck::run() {
  const host::ThreadTag worker(TENON_AT_WORKER);
  std::int64_t routes_due_ms = 0;
  do {
    const bool with_routes = triggered_.exchange(false) || steady_ms(d_.clock) >= routes_due_ms;
    name_members({}, with_routes);
    routes_due_ms = with_routes ? steady_ms(d_.clock) + kRoutesPeriodMs : routes_due_ms;
    watch_->ask(*rpc_);
    settle_difference();
    save();
  } while (worker_.sleep(kFitnessPeriod));
}

void FitnessCheck::name_members(std::set<std::string> addresses, bool with_routes) {
  if (with_routes) {
    addresses.merge(routed_members(d_.config, *rpc_, kRoutesTimeout));
  }
  addresses.insert(node_.master_address());
  addresses.merge(node_.replicas().addresses());
  for (const Member& member : members()) {
    for (const auto& [address, seen_ms] : member.said.replicas) {
      if (member.address == node_.master_address() && member.said.now_ms < seen_ms + kRetiredMs) {
        addresses.insert(address);
      }
    }
  }
  const std::scoped_lock lock(mutex_);
  for (const auto& [address, head] : own_.heads) {
    addresses.insert(address);
  }
  for (const auto& [address, id] : own_.unheard) {
    addresses.insert(address);
  }
  addresses.erase("");
  addresses.erase(self_);
  watch_->name(addresses);
}

bool FitnessCheck::is_member(const Member& member) const {
  const MemberState& said = member.said;
  return member.came_ms == 0 ||
         (said.name == d_.config.name && !said.outsider && !said.plugin.empty() &&
          said.elects.value_or(said.plugin == node_.replication().id()
                                   ? node_.elects()
                                   : said.plugin.ends_with(".raft")) == node_.elects());
}

std::vector<Member> FitnessCheck::members() const {
  std::vector<Member> all = watch_->members();
  std::erase_if(all, [this](const Member& member) { return !is_member(member); });
  return all;
}

std::vector<Member> FitnessCheck::survey(std::set<std::string> also) {
  name_members(std::move(also), true);
  watch_->ask_now(*rpc_, kMembersTimeout);
  review();
  save();
  return members();
}

std::optional<std::uint64_t> FitnessCheck::contested_position(
    const std::vector<Member>& others) const {
  if (!node_.current().master) {
    return node_.comparison().known().differs_at;
  }
  std::optional<std::uint64_t> first;
  for (const Member& member : others) {
    if (member.responds && member.said.differs_at && (!first || member.said.differs_at < first)) {
      first = member.said.differs_at;
    }
  }
  return first;
}

void FitnessCheck::settle_difference() {
  const auto phys = contested_position(members());
  std::unique_lock lock(mutex_);
  if (!phys || (phys == judged_at_ && steady_ms(d_.clock) < judge_again_ms_)) {
    return;
  }
  lock.unlock();
  watch_->ask_now(*rpc_, kMembersTimeout);
  const std::int64_t began_ms = steady_ms(d_.clock);
  const CopyVerdict verdict =
      member_log().arbitrate(*phys, node_.comparison().unchecked_from(), members());
  lock.lock();
  judged_at_ = phys;
  own_.verdict = verdict;
  // Finding the record may read a whole segment, so that gets a twentieth of the time at most.
  judge_again_ms_ = began_ms + std::max(kJudgeAgainMs, 20 * (steady_ms(d_.clock) - began_ms));
}

/// A log without a readable first record counts as begun when that was first seen.
std::int64_t FitnessCheck::first_store_ms(std::uint64_t min) {
  if (first_record_.first != min) {
    record::Records reader(d_.log);
    const auto first =
        reader.fetch_at(static_cast<std::int64_t>(min)) ? reader.record(0) : std::nullopt;
    const std::int64_t now_ms = d_.clock.wall_ms();
    if (!first && d_.log.log_bounds().dispatched <= min) {
      return now_ms;
    }
    first_record_ = {min,
                     first ? std::clamp<std::int64_t>(first->store_ms, 0, INT64_MAX / 2) : now_ms};
  }
  return first_record_.second;
}

/// What a silent member had stays as it was noted, until the master has given it up.
std::uint64_t FitnessCheck::note_members(std::vector<Member> all) {
  const std::uint64_t min = d_.log.log_bounds().min_phys;
  std::uint64_t compared_head = UINT64_MAX;
  for (Member& member : all) {
    if (member.responds && member.own_min == min) {
      own_.heads.erase(member.address);
      std::erase_if(own_.unheard,
                    [&](const auto& replica) {  // a replica that has moved keeps its id
                      return replica.first == member.address ||
                             (is_member(member) && replica.second == member.said.replica_id);
                    });
    }
    const bool is_longer = keeps_longer(member, d_.config.retention.file_reserved_hours);
    compared_head = is_longer && is_member(member) ? min : compared_head;
    if (is_longer && member.own_min != min) {  // the member may have copied more since
      member.said.committed = member.own_min = min;
    } else if (!member.responds || member.own_min != min) {
      continue;
    }
    if (is_member(member) && member.said.log_min < min) {
      const OwnHead head{
          first_store_ms(min), min_at_start_, d_.config.retention.waiting_reserved_hours};
      if (const auto missing = missing_head(head, member)) {
        own_.heads[member.address] = *missing;
      }
    }
  }
  const std::int64_t now_ms = d_.clock.wall_ms();
  const auto master = std::ranges::find(all, node_.master_address(), &Member::address);
  const auto is_given_up = [&](const std::string& address, const MissingHead& head) {
    const auto owner = std::ranges::find(all, address, &Member::address);
    return owner != all.end() && !owner->failure.empty() && master != all.end() &&
           master->responds && master->said.master && master->said.elects.has_value() &&
           master->said.rank == 0 && master->said.log_min >= head.below;
  };
  std::erase_if(own_.heads, [&](const auto& head) TENON_REQUIRES(mutex_) {
    return is_given_up(head.first, head.second) || head.second.below > min ||
           (own_.clock_proven && head.second.until_ms <= now_ms);
  });
  return compared_head;
}

Fitness FitnessCheck::review() {
  const std::vector<PeerState> peers =
      node_.started() ? node_.replication().peers() : std::vector<PeerState>{};
  const std::scoped_lock lock(mutex_);
  const std::vector<Member> others = members();
  const auto contested = contested_position(others);
  const std::int64_t offset_before = own_.wall_ms - own_.steady_ms;
  own_.master = node_.current().master;
  own_.wall_ms = d_.clock.wall_ms();
  own_.steady_ms = steady_ms(d_.clock);
  own_.clock_proven = own_.master && !fitness_.has(Doubt::kClock) &&
                      std::abs(own_.wall_ms - own_.steady_ms - offset_before) <= kClockToleranceMs;
  if (contested != judged_at_) {  // until the copies are compared, the master is believed
    own_.verdict = own_.master ? CopyVerdict::kOwnIsRight : CopyVerdict::kUndecided;
    judged_at_.reset();
  }
  own_.differs_at = contested;
  own_.unproven = node_.comparison().is_unproven();
  if (node_.comparison().other_queue().empty()) {
    queues_equal_ms_ = own_.steady_ms;
  }
  own_.queues_differ = own_.steady_ms - queues_equal_ms_ > kQueuesGraceMs;
  own_.tables_in_doubt = d_.log.doubts().has(Doubt::kTables);
  const std::uint64_t compared_head = note_members(watch_->members());

  fitness_ = judge(own_, others);
  d_.log.doubts().set_clock_ahead_ms(fitness_.clock_ahead_ms);
  for (const Doubt doubt : {Doubt::kHead, Doubt::kTail, Doubt::kContent, Doubt::kClock}) {
    d_.log.doubts().set(doubt, fitness_.has(doubt));
  }
  d_.log.doubts().set_compared_head(compared_head);
  tell_plugin();
  const auto triggers = std::tuple(node_.master_address(),
                                   contested,
                                   std::ranges::count_if(peers, &PeerState::streams),
                                   d_.log.log_bounds().min_phys,
                                   fitness_.rank());
  if (std::exchange(triggers_, triggers) != triggers) {
    triggered_ = true;
    worker_.wake();
  }
  return fitness_;
}

void FitnessCheck::tell_plugin() {
  const int rank = fitness_.rank();
  if (rank > told_rank_ && own_.master &&
      std::chrono::milliseconds(own_.steady_ms - rank_told_ms_) < kDoubtGrace) {
    return;
  }
  rank_told_ms_ = own_.steady_ms;
  if (std::exchange(told_rank_, rank) != rank && node_.elects()) {
    const proto::KvTable args{{"rank", std::to_string(rank)}, {"reason", fitness_.causes()}};
    // The plug-in may not know the verb.
    (void)node_.replication().command(kDoubtVerb, args).has_value();
  }
}

void FitnessCheck::miss_tail_of(std::map<std::string, std::int64_t> replicas) {
  const std::scoped_lock lock(mutex_);
  replicas.erase(self_);
  own_.unheard.merge(replicas);
}

void FitnessCheck::forget_members() {
  const std::scoped_lock lock(mutex_);
  watch_->forget([](const Member&) { return true; });
  own_.unheard.clear();
  own_.heads.clear();
}

void FitnessCheck::stop_leading() {
  const std::scoped_lock lock(mutex_);
  own_.unheard.clear();
}

void FitnessCheck::give_up_silent() {
  survey();
  std::unique_lock lock(mutex_);
  watch_->forget([](const Member& member) { return !member.responds; });
  own_.unheard.clear();
  own_.heads.clear();  // review() notes the heads of responding members again
  const std::string before = fitness_.causes();
  lock.unlock();
  if (review().causes() != before) {
    log_warn("broker", "what only silent members have is given up doubts=\"{}\"", before);
  }
  save();
}

void FitnessCheck::save() {
  const std::scoped_lock saving(save_mutex_);
  std::unique_lock lock(mutex_);
  StoredMembers now{own_.heads, own_.unheard};
  lock.unlock();
  // The second write makes the backup equal. After a failure, the next round tries again.
  const auto write = [&] {
    return save_json_file(members_path(d_), encode_members(now)).has_value();
  };
  if (now != saved_ && write() && write()) {
    saved_ = std::move(now);
  }
}

Fitness FitnessCheck::current() const {
  const std::scoped_lock lock(mutex_);
  return fitness_;
}

void FitnessCheck::write_status(proto::JsonWriter& out) const {
  const RetentionConfig& retention = d_.config.retention;
  const tenon_disk_use disk = d_.log.disk_use();
  const std::uint32_t force_pct =
      std::min<std::uint32_t>(retention.disk_force_pct, retention.disk_full_pct);
  out.key("fitness").begin_object().member("elects", node_.elects());
  out.member("members_heard", std::ranges::count_if(members(), &Member::responds));
  out.member("outsider", node_.current().outsider);
  out.member("short_of_room",
             retention.clean_forcibly && force_pct > 0 &&
                 std::cmp_greater(std::max(disk.log_pct, disk.queues_pct), force_pct));
  if (const std::uint64_t held = d_.features.last_hold(); held != TENON_NO_LIMIT) {
    out.member("held_from", held);
  }
  if (const auto unchecked_from = node_.comparison().unchecked_from()) {
    out.member("unchecked_from", *unchecked_from);
  }
  if (const auto differs_at = node_.comparison().known().differs_at) {
    out.member("differs_at", *differs_at);
  }
  const std::scoped_lock lock(mutex_);
  out.member("rank", fitness_.rank()).member("queues_differ", own_.queues_differ).end_object();
}

void FitnessCheck::list_findings(std::vector<Finding>& out) const {
  const bool leads = node_.current().master;
  for (const Fitness::Reason& reason : current().reasons) {
    // A table has a finding of its own, and so has a replica whose log or queues differ.
    if (reason.doubt != Doubt::kTables && (leads || reason.doubt != Doubt::kContent)) {
      out.push_back(
          {leads ? Severity::kCritical : Severity::kWarning,
           leads ? "master_doubtful" : "member_doubtful",
           (leads ? "this broker leads although " : "this broker should not lead: ") + reason.cause,
           reason.remedy,
           "replication/fitness.md",
           reason.doubt == Doubt::kTail ? std::chrono::seconds(0) : kDoubtGrace});
    }
  }
}

}  // namespace tenon::broker

#include "retention/retention.h"

#include "log/trusted_time.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/base/text.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <ctime>
#include <utility>

namespace tenon::broker {

namespace {

constexpr std::int64_t kHourMs = 3'600'000;
/// While nothing is to be deleted, only one in so many rounds looks at the backlogs.
constexpr std::uint64_t kLookRounds = 6;
/// The features clear this part of the log ahead of a full disk.
constexpr std::uint64_t kReliefShare = 4;

bool is_older(const Log& log, std::uint64_t phys, std::int64_t than_ms) {
  record::Records reader(log);
  const auto found =
      reader.fetch_at(static_cast<std::int64_t>(phys)) ? reader.record(0) : std::nullopt;
  return found && found->store_ms <= than_ms;
}

Pressure pressure_of(const tenon_retention& policy, const tenon_retention_result& disk) {
  if (disk.disk_pct_x100 > short_pct_of(policy) * 100) {
    return Pressure::kForce;
  }
  return disk.disk_pct_x100 > policy.disk_clean_pct * 100 ? Pressure::kClean : Pressure::kNone;
}

}  // namespace

Result<HourMask> parse_hours(std::string_view text) {
  HourMask hours = 0;
  while (!text.empty()) {
    const std::size_t end = std::min(text.find(';'), text.size());
    const std::string_view part = trim_blanks(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    unsigned hour = 0;
    const auto [stop, ec] = std::from_chars(part.data(), part.data() + part.size(), hour);
    if (ec != std::errc{} || stop != part.data() + part.size() || hour > 23) {
      return Error{Errc::kInvalid, fmt::format("\"{}\" is no hour from 0 to 23", part)};
    }
    hours |= HourMask{1} << hour;
  }
  return hours;
}

std::string format_hours(HourMask hours) {
  std::string out;
  for (unsigned hour = 0; hour < 24; ++hour) {
    if ((hours >> hour & 1u) != 0) {
      out += fmt::format("{}{:02}", out.empty() ? "" : ";", hour);
    }
  }
  return out;
}

/// One round's settings, and what it has done so far.
struct Retention::Round {
  const FeatureHolds& features;
  tenon_retention policy{};
  Consent consent{};
  tenon_retention_result disk{};  ///< files and bytes are sums
  tenon_status status = TENON_OK;
  std::uint64_t segment = 1;  ///< its size

  std::int64_t expired_ms() const { return policy.now_ms - policy.keep_ms; }
  Pressure pressure() const { return pressure_of(policy, disk); }
  /// How many of the first segments end at or before a position, and at most `most`.
  std::uint32_t files_below(std::uint64_t phys, std::uint32_t most) const {
    const std::uint64_t files = std::max(phys, disk.min_phys) / segment - disk.min_phys / segment;
    return static_cast<std::uint32_t>(std::min<std::uint64_t>(files, most));
  }
};

Retention::Retention(const BrokerConfig& config,
                     const Log& log,
                     const Readers& readers,
                     FilterOffsets& filters,
                     const PullEngine& pulls,
                     const Clock& clock)
    : config_(config.retention),
      log_(log),
      clock_(clock),
      hours_(parse_hours(config_.delete_when).value()),
      losses_(log, readers, clock),
      set_aside_(config, filters, pulls, losses_, clock),
      outlook_(config_, log, clock),
      backlogs_(config, log, readers, pulls, clock),
      consent_(config_, log, clock) {}

bool Retention::set_hours(std::string_view text) {
  const auto hours = parse_hours(text);
  if (hours.has_error()) {
    return false;
  }
  hours_.store(hours.value(), std::memory_order_relaxed);
  return true;
}

/// Local time, true for the whole hour (spec: store §11.1).
bool Retention::is_hour(std::int64_t now_ms) const {
  const auto seconds = static_cast<std::time_t>(now_ms / 1000);
  std::tm local{};
  ::localtime_r(&seconds, &local);
  return (hours_.load(std::memory_order_relaxed) >> static_cast<unsigned>(local.tm_hour) & 1u) != 0;
}

bool Retention::take_manual_round() noexcept {
  int left = manual_rounds_.load(std::memory_order_relaxed);
  while (left > 0 &&
         !manual_rounds_.compare_exchange_weak(left, left - 1, std::memory_order_relaxed)) {
  }
  return left > 0;
}

void Retention::consult(std::function<GroupSurvey()> survey) {
  const std::scoped_lock lock(running_);
  consent_.consult(std::move(survey));
}

tenon_retention Retention::configured_policy() const {
  tenon_retention policy{};
  policy.size = sizeof policy;
  policy.now_ms = clock_.wall_ms();
  policy.keep_ms = config_.file_reserved_hours * kHourMs;
  policy.max_files = config_.delete_files_max;
  policy.disk_clean_pct = config_.disk_clean_pct;
  policy.disk_force_pct =
      config_.clean_forcibly == config::OptionalFlag::kFalse ? 0 : config_.disk_force_pct.get();
  policy.disk_full_pct = config_.disk_full_pct;
  return policy;
}

/// Producers are not stopped for a disk on which this round may yet make room.
std::uint32_t Retention::delete_files(Round& round, tenon_retention policy) const {
  const std::uint32_t short_pct = short_pct_of(round.policy);
  policy.disk_clean_pct = std::min(policy.disk_clean_pct, short_pct);
  policy.disk_force_pct = std::min(policy.disk_force_pct, short_pct);
  if ((log_.log_bounds().health & TENON_HEALTH_DISK_FULL) == 0) {
    policy.disk_full_pct = 100;
  }
  tenon_retention_result result{};
  result.size = sizeof result;
  round.status = std::min(round.status, log_.retention(&policy, &result, nullptr));
  const std::uint32_t files = result.files;
  result.files += round.disk.files;
  result.bytes += round.disk.bytes;
  result.min_phys = log_.log_bounds().min_phys;
  round.disk = result;
  return files;
}

tenon_retention_result Retention::measure_disk() {
  tenon_retention policy = configured_policy();
  policy.max_files = 0;
  tenon_retention_result disk{};
  disk.size = sizeof disk;
  log_.retention(&policy, &disk, nullptr);
  constexpr std::uint64_t kPercent = 100;
  due_at_end_ =
      disk.disk_bytes == 0 ? TENON_NO_LIMIT : log_.log_bounds().end + disk.disk_bytes / kPercent;
  return disk;
}

void Retention::start() {
  const std::scoped_lock lock(running_);
  outlook_.review({}, measure_disk());
}

/// Returns the start of the first segment that has not expired, or of the last.
std::uint64_t Retention::expired_below(const Round& round) const {
  std::uint64_t first = round.disk.min_phys / round.segment;
  for (std::uint64_t last = log_.log_bounds().end / round.segment; first < last;) {
    const std::uint64_t middle = last - (last - first) / 2;
    if (is_older(log_, middle * round.segment, round.expired_ms())) {
      first = middle;
    } else {
      last = middle - 1;
    }
  }
  return first * round.segment;
}

/// Returns the position up to which the features are to move messages out of the way.
std::uint64_t Retention::look_ahead(const Round& round, const LogHold& waiting) {
  const std::uint64_t last = log_.log_bounds().end / round.segment;
  const auto part_behind = [&](std::uint64_t phys) {
    const std::uint64_t first = std::min(std::max(phys, round.disk.min_phys) / round.segment, last);
    return (first + (last - first + kReliefShare - 1) / kReliefShare) * round.segment;
  };
  const bool deletes_consumed = config_.clean_forcibly == config::OptionalFlag::kUnset;
  std::uint64_t wanted = config_.keep_unconsumed ? expired_below(round) : 0;
  if (deletes_consumed && round.pressure() != Pressure::kNone) {
    wanted = std::max(wanted, part_behind(0));
  }
  // Waiting messages and dead letters move on when they are asked to, so until then they hold nothing.
  LogHold lowest = waiting.phys < wanted ? waiting : LogHold{};
  // A replica expects its master to give abandoned messages up, until it is full of them.
  const bool keeps_all = log_.is_replica() && (round.disk.health & TENON_HEALTH_DISK_FULL) != 0;
  for (Backlog& backlog : backlogs_.under(keeps_all ? Pressure::kNone : Pressure::kForce)) {
    const bool moves = (backlog.flags & TENON_BACKLOG_DEAD_LETTERS) != 0;
    if (backlog.hold.phys < std::min(lowest.phys, moves ? wanted : TENON_NO_LIMIT)) {
      lowest = std::move(backlog.hold);
    }
  }
  const bool threatens = outlook_.review(lowest, round.disk);
  return threatens && deletes_consumed ? std::max(wanted, part_behind(lowest.phys)) : wanted;
}

void Retention::ask_for_relief(const Round& round,
                               std::span<const Backlog> backlogs,
                               std::uint64_t below) const {
  std::vector<tenon_backlog> rows;
  for (const Backlog& one : backlogs) {
    if (one.is_copied || one.hold.phys < below) {
      rows.push_back({host::abi_str(one.hold.topic), one.queue_id, one.flags, one.from});
    }
  }
  const bool letters_expire = round.pressure() != Pressure::kNone || !config_.keep_unconsumed;
  round.features.relieve({.size = sizeof(tenon_relief),
                          .reserved0 = 0,
                          .below = below,
                          .expired_ms = letters_expire ? round.expired_ms() : 0,
                          .backlogs = rows.data(),
                          .count = rows.size()});
}

/// Where the age is a hard limit, the segments that a feature holds expire later than the others.
void Retention::expire_by_age(Round& round, tenon_retention policy, const LogHold& waiting) {
  const std::int64_t hours = config_.waiting_reserved_hours;
  const std::int64_t held_ms =
      hours == 0 ? 0 : std::max(hours * kHourMs, round.features.longest_delay_ms + kHourMs);
  const std::uint32_t allowed = policy.max_files;
  if (held_ms > policy.keep_ms) {
    policy.max_files = round.files_below(waiting.phys, allowed);
  }
  const std::uint32_t files = delete_files(round, policy);
  std::string holder;
  if (held_ms > policy.keep_ms && !waiting.topic.empty() &&
      round.files_below(waiting.phys, 1) == 0) {
    const std::uint64_t next = (round.disk.min_phys / round.segment + 1) * round.segment;
    policy.keep_ms = held_ms;
    policy.max_files = allowed - std::min(allowed, files);
    if (delete_files(round, policy) == 0 && is_older(log_, next, round.expired_ms())) {
      holder = waiting.topic;
    }
  }
  if (std::exchange(holder_, holder) != holder && !holder.empty()) {
    log_info("broker",
             "expired segments stay for messages that wait topic={}",
             quote_if_needed(excerpt(holder)));
  }
}

/// What has expired goes first, and may be enough. Consumed segments then go one by one.
void Retention::delete_below(Round& round, std::uint64_t held_from, const LogHold& waiting) {
  const Consent& consent = round.consent;
  tenon_retention policy = round.policy;
  policy.disk_force_pct = 0;
  policy.max_files = consent.expired_files;
  if (config_.keep_unconsumed) {
    policy.max_files = round.files_below(held_from, policy.max_files);
    delete_files(round, policy);
  } else {
    expire_by_age(round, policy, waiting);
  }
  policy = round.policy;
  std::string objection;
  if (config_.clean_forcibly != config::OptionalFlag::kTrue) {
    policy.max_files = 1;
    while (round.pressure() == Pressure::kForce && round.disk.files < round.policy.max_files &&
           round.files_below(std::min(held_from, consent.consumed_below), 1) > 0 &&
           delete_files(round, policy) > 0) {
    }
  } else if (round.pressure() == Pressure::kForce) {
    policy.max_files = consent.forced_files - std::min(consent.forced_files, round.disk.files);
    delete_files(round, policy);
    objection = consent.forced_files == 0 ? consent.objection : "";
  }
  if (std::exchange(objection_, objection) != objection && !objection.empty()) {
    log_warn("broker",
             "this disk is short of room, but unexpired messages stay until the whole group is; "
             "make room reason=\"{}\"",
             objection);
  }
}

/// Only the master judges which groups have abandoned a topic and which dead letters expire. A replica
/// keeps all that its offsets leave unconsumed, until the master has deleted it.
void Retention::clean(Round& round) {
  // Trap: offsets and features know nothing of what enters its queue after they were asked.
  const tenon_log_bounds bounds = log_.log_bounds();
  const bool is_replica = log_.is_replica();
  LogHold waiting = round.features.lowest();
  backlogs_.review(round.expired_ms(), set_aside_.review());
  const std::uint64_t wanted = look_ahead(round, waiting);
  const auto backlogs = backlogs_.under(is_replica ? Pressure::kNone : round.pressure());
  if (!is_replica && !log_.lacks_records() && !log_.doubts().has(Doubt::kTables)) {
    ask_for_relief(round, backlogs, wanted);
  }
  std::uint64_t unconsumed = TENON_NO_LIMIT;
  std::uint64_t beyond_age = waiting.phys;
  for (const Backlog& backlog : backlogs) {
    unconsumed = std::min(unconsumed, backlog.hold.phys);
    if (config_.keep_unconsumed && backlog.hold.kind != LogHold::Kind::kUnsubscribed) {
      beyond_age = std::min(beyond_age, backlog.hold.phys);
    }
  }
  held_from_ = beyond_age;
  unconsumed = std::max(unconsumed, is_replica ? round.consent.master_min : 0);
  waiting.phys = std::min({waiting.phys, bounds.dispatched, bounds.visible_limit});
  delete_below(round, std::min(unconsumed, waiting.phys), waiting);
  losses_.count_all();
}

void Retention::round(TrustedTime& time, const FeatureHolds& features) {
  const std::unique_lock lock(running_, std::try_to_lock);
  if (!lock) {
    return;
  }
  losses_.begin();
  Round round{features, configured_policy()};
  round.segment = std::max<std::uint64_t>(log_.info().segment_bytes, 1);
  tenon_retention& policy = round.policy;
  tenon_retention look = policy;
  look.max_files = 0;
  delete_files(round, look);
  if (is_hour(policy.now_ms)) {
    policy.flags |= TENON_RETENTION_DELETE_HOUR;
  }
  if (take_manual_round()) {
    policy.flags |= TENON_RETENTION_MANUAL;
  }
  const bool needs_room = round.pressure() != Pressure::kNone;
  const bool deletes = needs_room || policy.flags != 0;
  round.consent = consent_.ask(policy, needs_room);
  policy.now_ms =
      time.without_jumps(deletion_ms(time.now_ms(), round.consent.now_ms), policy.keep_ms);
  if (rounds_++ % kLookRounds == 0 || deletes) {
    clean(round);
  }
  measure_disk();
  report(round.status, round.disk);
  consent_.prepare_next(deletes);
}

void Retention::report(tenon_status status, const tenon_retention_result& result) {
  const bool failed = status < 0;
  if (failed && !failed_) {
    log_warn("broker", "the storage cannot delete what has expired status={}", status);
  } else if (!failed && result.files > 0) {
    log_info("broker",
             "expired files deleted files={} bytes={} min_offset={} disk_used_pct={:.2f}",
             result.files,
             result.bytes,
             result.min_phys,
             result.disk_pct_x100 / 100.0);
  }
  failed_ = failed;
}

}  // namespace tenon::broker

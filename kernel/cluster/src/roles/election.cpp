#include "roles/election.h"

#include "roles/role_file.h"

#include "tenon/base/check.h"
#include "tenon/base/log.h"

#include <optional>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::milliseconds kOffsetsPeriod{200};
/// The same progress is sent again, for a follower that has missed it.
constexpr std::chrono::milliseconds kProgressRepeat{10'000};
constexpr std::chrono::milliseconds kProgressPeriod{1'000};
/// Pushing progress takes at most this part of the time, however many offsets there are.
constexpr int kProgressShare = 10;
/// A Java name server knows no epochs: a deposed leader that wakes up takes the route for a moment
/// and leaves it without a master, until the leader registers again. The responses also show
/// which nodes of the group clients can find.
constexpr std::chrono::milliseconds kElectedRegistrationPeriod{2'000};
/// A doubtful winner gives the plug-in this long to hand over, before its features touch anything.
constexpr std::chrono::seconds kFitterMemberWait{5};

}  // namespace

std::optional<RoleChange> Election::next_role() {
  if (std::optional<RoleChange> told = node_.replication().take_role()) {
    if (told->master && !knew_master_) {  // the others may have started since the last look
      fitness_.survey();
    }
    knew_master_ = knew_master_ || told->master || !told->master_address.empty();
    deferred_ = std::move(told);
    deferred_until_ = Steady::now() + kFitterMemberWait;
  }
  const bool waits = deferred_ && deferred_->master && !d_.log.writable() &&
                     fitter_member(fitness_.review(), 0, fitness_.members()) != nullptr &&
                     Steady::now() < deferred_until_;
  return waits ? std::nullopt : std::exchange(deferred_, std::nullopt);
}

void Election::step(GroupGuard& guard) {
  TENON_CHECK(node_.elects(), "an election follows a plug-in that elects");
  const auto sequence = node_.begin_sequence();
  std::optional<RoleChange> next = next_role();
  const RoleChange before = node_.current();
  if (before.master && before.tenure != d_.log.tenure()) {
    RoleChange deposed = before;
    deposed.master = false;
    deposed.master_address.clear();
    node_.comparison().distrust();
    node_.set_current(deposed);
    node_.announce();
    node_.close_as_master();
  }
  if (next && (next->master || !next->master_address.empty())) {
    forget_role(d_.config.store_root);
    if (!next->master || !node_.replication().peers().empty()) {
      d_.note_trailing();
    }
  }
  // The last leader's progress is applied before this node's term begins.
  if (const auto progress = node_.replication().take_progress(); progress && !node_.serving()) {
    if (const auto adopted = metadata_.adopt_progress(*progress); adopted.has_error()) {
      log_warn(
          "broker", "the leader's offsets were not applied reason=\"{}\"", adopted.error().detail);
    } else {
      metadata_.accounts().heard_from_master();
    }
  }
  if (next && next->master) {
    node_.master_poller().follow({});
    if (const auto opened =
            node_.serving() ? ok() : node_.open_as_master(next->tenure, next->epoch);
        opened.has_error()) {
      if (d_.log.tenure() ==
          next->tenure) {  // a leader that cannot serve must make room for another
        node_.replication().fault(static_cast<tenon_status>(opened.error().code),
                                  opened.error().detail);
      }
      node_.close_as_master();
      return;
    }
    pushed_progress_.clear();
    guard.review_needs();  // the plug-in relies on the needs from set_role() on
  }
  if (next) {
    if (!next->master) {
      node_.master_poller().follow({.master = next->master_address});
    }
    node_.set_current(*next);
    (void)node_.replication()
        .set_role(*next)
        .has_value();  // this only confirms the role, so a later term may make it fail
    log_info("broker",
             "role changed role={} epoch={} master={}",
             next->master ? "master" : "slave",
             next->epoch,
             next->master ? node_.address() : next->master_address);
    node_.announce();
  }
  if (node_.serving()) {
    if (Steady::now() >= next_offsets_) {
      next_offsets_ = Steady::now() + kOffsetsPeriod;
      metadata_.proposals().propose_offsets();
    }
    push_progress();
  }
  if (Steady::now() >= next_registration_) {
    next_registration_ = Steady::now() + kElectedRegistrationPeriod;
    node_.registrar().trigger();
  }
  node_.replication().set_registered(node_.registrar().registered());
}

void Election::push_progress_soon() {
  {
    const std::scoped_lock lock(mutex_);
    next_push_ = {};
  }
  node_.wake();
}

void Election::push_progress() {
  const Steady::time_point began = Steady::now();
  {
    const std::scoped_lock lock(mutex_);
    if (!metadata_.ordered() || began < next_push_) {
      return;
    }
    next_push_ = began + kProgressPeriod;
  }
  SectionWriter sections;
  metadata_.export_unlogged_progress(sections);
  if (std::string progress = sections.take();
      progress != pushed_progress_ || began > pushed_at_ + kProgressRepeat) {
    pushed_at_ = began;
    pushed_progress_ =
        node_.replication().push_progress(progress) ? std::move(progress) : std::string();
  }
  const Steady::duration pause = (Steady::now() - began) * kProgressShare;
  if (pause > kProgressPeriod) {
    const std::scoped_lock lock(mutex_);
    next_push_ = began + pause;
  }
}

}  // namespace tenon::broker

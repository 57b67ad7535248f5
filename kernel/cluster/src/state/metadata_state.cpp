#include "feature/features.h"
#include "role/doubtful_tables.h"
#include "state/metadata.h"

#include "tenon/base/check.h"
#include "tenon/base/clock_jumps.h"
#include "tenon/base/log.h"

#include <utility>

namespace tenon::broker {

void Metadata::files_loaded(Result<> outcome) {
  files_ = std::move(outcome);
  used_backup_ =
      d_.topics.origin() == TableOrigin::kBackup || d_.groups.origin() == TableOrigin::kBackup;
  later_tables_.files_loaded();
}

void Metadata::take_state_from_tables() {
  state_ = {.topics = d_.topics.table(), .groups = d_.groups.table()};
  if (const DoubtfulTables tables{d_.log, d_.topics, d_.groups}; tables.any()) {
    tables.unconfirm(state_.topics);  // a group that is founded on them accepts them
  }
  source_ = Source::kFiles;
}

Result<> Metadata::restore(std::string_view state) {
  const std::scoped_lock lock(state_mutex_);
  state_ = {};
  source_ = state.empty() ? Source::kAwaited : Source::kGroup;
  return state.empty() ? ok() : state_.apply(state);
}

Result<> Metadata::replay(std::string_view change) {
  const std::scoped_lock lock(state_mutex_);
  return state_.apply(change);
}

Result<> Metadata::recovered() {
  if (!ordered()) {
    return files_;
  }
  const std::scoped_lock lock(state_mutex_);
  if (source_ == Source::kNone || source_ == Source::kFiles) {
    DoubtfulTables{d_.log, d_.topics, d_.groups}.fit_to_log();
    take_state_from_tables();
    return files_;
  }
  if (files_.has_error() && source_ == Source::kAwaited) {
    TENON_TRY(copied(d_.topics.replace(d_.topics.table())));  // this adds the built-in topics
    TENON_TRY(copied(d_.groups.replace(d_.groups.table())));
  }
  if (files_.has_error()) {
    log_warn("broker",
             "a metadata file is restored from the broker group's state reason=\"{}\"",
             std::exchange(files_, ok()).error().detail);
  }
  if (source_ == Source::kAwaited) {
    take_state_from_tables();  // readers need a state until the snapshot comes
    return ok();
  }
  has_offsets_ = state_.founded || d_.offsets.origin() != TableOrigin::kNowhere;
  if (state_.founded && !state_.accounts.empty()) {
    TENON_TRY(apply({SectionKind::kAccounts, state_.accounts}, 0));
  }
  TENON_TRY(follow_state());
  local_commits_.apply_to(d_.log, d_.offsets);
  return ok();
}

Result<> Metadata::export_state(std::string& out) {
  const std::scoped_lock lock(state_mutex_);
  const bool from_files = source_ == Source::kNone;
  if (from_files) {
    TENON_TRY(files_);
    take_state_from_tables();
  }
  SectionWriter sections;
  state_.export_to(sections);
  out = sections.take();
  if (from_files && used_backup_) {
    return Error{Errc::kCorrupt, "a metadata file was read from its backup"};
  }
  return ok();
}

void Metadata::export_snapshot(SectionWriter& out, std::uint64_t phys) {
  const std::scoped_lock lock(state_mutex_);
  if (state_.founded) {
    state_.export_to(out);
    out.add(SectionKind::kServices, d_.features.progress());
  } else {
    export_tables(out);
    export_progress(out);
  }
  export_seeds(out, phys);
}

/// A table is replaced only if it differs, because that waits for the disk.
Result<> Metadata::follow_state() {
  const auto successor = [this](proto::DataVersion version) {
    return proto::DataVersion{.timestamp = d_.clock.wall_ms(),
                              .counter = next_counter(version.counter)};
  };
  const proto::TopicTable own = d_.topics.table();
  proto::TopicTable topics = state_.topics;
  for (const auto& [name, topic] : own.topics) {
    if (d_.topics.is_system(name)) {  // system topics follow from this node's configuration
      topics.topics.try_emplace(name, topic);
    }
  }
  if (topics.topics != own.topics || d_.topics.origin() != TableOrigin::kFile ||
      d_.topics.doubtful()) {
    topics.version = successor(own.version);
    TENON_TRY(copied(d_.topics.replace(std::move(topics))));
  }
  if (proto::SubscriptionGroupTable groups = state_.groups;
      groups.groups != d_.groups.table().groups || d_.groups.origin() != TableOrigin::kFile ||
      d_.groups.doubtful()) {
    groups.version = successor(d_.groups.version());
    TENON_TRY(copied(d_.groups.replace(std::move(groups))));
  }
  DoubtfulTables{d_.log, d_.topics, d_.groups}.tell_log();
  if (state_.founded) {
    d_.offsets.replace(state_.offsets);
    // Renewals are not in the log, so every lock counts as renewed just now.
    d_.locks.replace(state_.locks(), steady_ms(d_.clock));
  }
  return ok();
}

Result<> Metadata::begin_term() {
  TENON_CHECK(ordered(), "without ordered changes the state is empty, and would wipe the metadata");
  const std::scoped_lock lock(state_mutex_);
  TENON_TRY(follow_state());
  d_.offsets.track_changes(true);
  return ok();
}

void Metadata::own_offsets() {
  has_offsets_ = true;
  local_commits_.apply_to(d_.log, d_.offsets);
  local_commits_.clear();
  drop_stale_lmq_offsets();
  d_.offset_check.run();
}

void Metadata::propose_initial_state() {
  TENON_CHECK(ordered(), "only ordered changes are proposed");
  std::unique_lock lock(state_mutex_);
  const bool founded = state_.founded;
  const bool knows_accounts = accounts_.in_force_are(state_.accounts);
  lock.unlock();
  proposals_.propose_offsets_now();  // offsets that were moved back precede the next message
  if (founded && !knows_accounts) {
    SectionWriter accounts;
    accounts_.export_to(accounts);
    proposals_.propose_ahead(accounts.take());
  }
  // An entry that is created between the copy and its proposal would be wiped out by it.
  for (std::string proposed; !founded && proposed != tables_version() && d_.log.writable();) {
    proposed = tables_version();
    SectionWriter whole;
    whole.add(SectionKind::kWholeState, "");
    export_tables(whole);
    whole.add(SectionKind::kOffsets, proto::encode(d_.offsets.table()));
    for (const proto::LockRequest& held : d_.locks.held(steady_ms(d_.clock))) {
      whole.add(SectionKind::kLock, proto::encode(held));
    }
    accounts_.export_to(whole);
    proposals_.propose_ahead(whole.add(SectionKind::kFounded, "").take());
  }
}

void Metadata::end_term() {
  TENON_CHECK(ordered(), "without ordered changes the state is empty, and would wipe the metadata");
  d_.offsets.track_changes(false);
  const std::scoped_lock lock(state_mutex_);
  if (const auto followed = follow_state(); followed.has_error()) {
    log_error("broker", "configuration not written reason=\"{}\"", followed.error().detail);
  }
  local_commits_.apply_to(d_.log, d_.offsets);
}

}  // namespace tenon::broker

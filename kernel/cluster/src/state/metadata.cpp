#include "state/metadata.h"

#include "feature/features.h"

#include "tenon/base/check.h"
#include "tenon/base/clock_jumps.h"
#include "tenon/base/log.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <chrono>
#include <memory>
#include <utility>

namespace tenon::broker {
namespace {

/// This time is less than the five seconds for which mqadmin waits.
constexpr std::chrono::seconds kReplicaAccountsTimeout{3};

}  // namespace

Result<> Metadata::replicate(Proposals::Propose propose, bool state_kept) {
  TENON_CHECK(!ordered(), "one replication orders the changes");
  proposals_.connect(std::move(propose));
  state_kept_ = state_kept && ordered();
  d_.topics.on_put([this](const proto::TopicConfig& config) {
    proto::TopicTable one;
    one.topics.emplace(config.name, config);
    changed_here(SectionKind::kPutTopics, proto::encode(one));
  });
  d_.groups.on_put([this](const proto::SubscriptionGroupConfig& config) {
    changed_here(SectionKind::kPutGroup, proto::encode(config));
  });
  d_.locks.on_change([this](const proto::LockRequest& locks, bool granted) {
    const SectionKind kind = granted ? SectionKind::kLock : SectionKind::kUnlock;
    if (ordered()) {
      proposals_.propose_ahead(SectionWriter().add(kind, proto::encode(locks)).take());
    } else {
      change_lists_.add_lock(kind, proto::encode(locks));
    }
  });
  has_offsets_ = !state_kept_ && d_.offsets.origin() != TableOrigin::kNowhere;
  if (const auto loaded = local_commits_.load(); loaded.has_error()) {
    log_warn("broker",
             "offsets that were committed on this replica are lost, so their messages come again "
             "reason=\"{}\"",
             loaded.error().detail);
  }
  return ok();
}

void Metadata::changed_here(SectionKind kind, std::string_view body) {
  if (ordered()) {
    proposals_.propose_ahead(SectionWriter().add(kind, body).take());
  }
  wake_watchers();
}

Result<> Metadata::await_accounts(Accounts::Version version) {
  if (ordered()) {
    SectionWriter change;
    accounts_.export_to(change);
    return proposals_.propose_and_wait(change.take(), d_.log.tenure());
  }
  const std::vector<std::string> lacking =
      accounts_.await_replicas(version, kReplicaAccountsTimeout);
  if (!lacking.empty()) {
    return Error{Errc::kTimeout,
                 fmt::format("the change is in force on the master, but not yet on the replica {}, "
                             "which gets it when it follows again; do not promote it before",
                             fmt::join(lacking, ", "))};
  }
  return ok();
}

Result<> Metadata::remove_topic(const std::string& name, Held held) {
  if (!ordered()) {
    return Deletions::remove_topic(name, std::move(held));
  }
  return proposals_.propose_and_wait(SectionWriter().add(SectionKind::kDeleteTopic, name).take(),
                                     d_.log.tenure(),
                                     std::move(held));
}

/// Where changes are ordered, a proposal follows the record, and also has the new count of records.
Result<> Metadata::carry_out(const DeletionLog::Record& record,
                             bool own,
                             Tenure tenure,
                             Held held) {
  if (!ordered()) {
    return Deletions::carry_out(record, own, tenure, std::move(held));
  }
  SectionWriter change;
  change.add(SectionKind::kRecorded,
             QueueValue{plugin::kDeletionsTopic, 0, static_cast<std::int64_t>(record.phys)});
  for (const Deletion& deletion : record.deletions) {
    if (deletion.kind <= Deletion::Kind::kLmq && (own || !has_messages(deletion.name))) {
      if (!own) {
        drop_offsets_of_topic(deletion.name);  // the state may not have been founded
      }
      change.add(SectionKind::kDeleteTopic, deletion.name);
    }
  }
  proto::ConsumerOffsetTable count;
  count.offsets[std::string(note_key(Note::kAppliedDeletions, {}, {}))][0] = record.offset + 1;
  change.add(SectionKind::kPutOffsets, proto::encode(count));
  proposals_.propose_offsets_now();
  return proposals_.propose_and_wait(change.take(), tenure, std::move(held));
}

std::optional<std::vector<Deletion>> Metadata::unlogged_deletions() const {
  return stored_count() < 0 ? std::nullopt : std::optional(records_.unlogged(false));
}

Result<> Metadata::remove_group(std::string_view name, bool with_offsets) {
  SectionWriter change;
  change.add(SectionKind::kDeleteGroup, name);
  if (with_offsets) {
    change.add(SectionKind::kDeleteGroupOffsets, name);
  }
  return ordered() ? proposals_.propose_and_wait(change.take(), d_.log.tenure())
                   : adopt(change.take());
}

void Metadata::export_tables(SectionWriter& out) const {
  out.add(SectionKind::kTopics, proto::encode(ordered() ? d_.topics.table() : d_.topics.stored()));
  out.add(SectionKind::kGroups, proto::encode(ordered() ? d_.groups.table() : d_.groups.stored()));
}

void Metadata::export_seeds(SectionWriter& out, std::uint64_t phys) const {
  d_.log.list_queues(phys, [&](std::string_view topic, std::uint32_t id, std::int64_t next) {
    out.add(SectionKind::kSeed, QueueValue{topic, id, next});
  });
}

void Metadata::export_progress(SectionWriter& out) const {
  out.add(SectionKind::kOffsets, d_.offsets.json(false));
  for (const proto::LockRequest& held : d_.locks.held(steady_ms(d_.clock))) {
    out.add(SectionKind::kHeldLocks, proto::encode(held));
  }
  export_unlogged_progress(out);
}

void Metadata::export_unlogged_progress(SectionWriter& out) const {
  out.add(SectionKind::kServices, d_.features.progress());
  if (ordered()) {  // a follower that starts cannot tell from its log that it has the latest
    accounts_.export_to(out);
  }
}

std::string Metadata::tables_version(const proto::DataVersion& topics,
                                     const proto::DataVersion& groups) {
  return fmt::format(
      "{}.{}-{}.{}", topics.timestamp, topics.counter, groups.timestamp, groups.counter);
}

void Metadata::watch(std::function<void()> wake) {
  const std::scoped_lock lock(mutex_);
  watchers_.push_back(std::move(wake));
}

void Metadata::wake_watchers() {
  std::vector<std::function<void()>> woken;
  {
    const std::scoped_lock lock(mutex_);
    woken.swap(watchers_);
  }
  for (const auto& wake : woken) {
    wake();
  }
}

}  // namespace tenon::broker

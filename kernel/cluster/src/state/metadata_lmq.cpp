#include "log/held_topic.h"
#include "state/metadata.h"
#include "tables/light_topics.h"

#include "tenon/host/call.h"
#include "tenon/proto/command.h"

#include <fmt/format.h>

#include <list>

namespace tenon::broker {
namespace {

/// A slave that has missed more gets all that the storage has recorded.
constexpr std::size_t kRecentLmqDeletions = 16'384;

}  // namespace

/// The offsets go first, so that no failure leaves one to a later LMQ of that name.
Result<> Metadata::delete_lmqs(std::span<tenon_lmq_state> lmqs, Tenure tenure) {
  auto held = std::make_shared<std::list<HeldTopic>>();
  for (const tenon_lmq_state& lmq : lmqs) {
    if (!is_light_name(host::text(lmq.name))) {
      return Error{Errc::kInvalid, fmt::format("{:.255} is no LMQ", host::text(lmq.name))};
    }
    held->emplace_back(d_.log, std::string(host::text(lmq.name)));
  }
  if ((d_.log.info().flags & TENON_INFO_SYNC_FLUSH) != 0) {
    d_.log.request_flush(TENON_NO_LIMIT);
  }
  TENON_TRY(d_.log.wait_dispatched(d_.log.log_bounds().frame_end, tenure));
  if (!d_.log.writable() || d_.log.tenure() != tenure) {
    return Error{Errc::kNotLeader, "this broker is not the master"};
  }
  std::vector<tenon_lmq_deletion> due;
  SectionWriter change;
  for (tenon_lmq_state& lmq : lmqs) {
    const tenon_queue queue = d_.log.find_queue(host::text(lmq.name), 0);
    const bool same = queue == lmq.queue &&
                      (lmq.max_offset < 0 || d_.log.bounds(queue).max_offset == lmq.max_offset);
    lmq.status = same ? TENON_OK : TENON_CONFLICT;
    if (same) {
      d_.offsets.remove_topic(host::text(lmq.name));
      due.push_back({lmq.name, d_.log.log_bounds().end, TENON_OK, 0});
      change.add(SectionKind::kDeleteTopic, host::text(lmq.name));
    }
  }
  if (due.empty()) {
    return ok();
  }
  if (ordered()) {
    proposals_.propose_offsets_now();
    return proposals_.propose_and_wait(change.take(), tenure, std::move(held));
  }
  TENON_TRY(d_.offsets.sync());
  Result<> dropped = drop_lmqs(due);  // the queues go even if it fails
  {
    const std::scoped_lock lock(mutex_);
    for (const tenon_lmq_deletion& lmq : due) {
      recent_lmqs_.emplace_back(host::text(lmq.name), lmq.phys);
      if (++lmqs_deleted_ > kRecentLmqDeletions) {
        recent_lmqs_.pop_front();
      }
    }
  }
  return dropped;
}

Result<> Metadata::drop_lmqs(std::span<tenon_lmq_deletion> lmqs) {
  if (lmqs.empty()) {
    return ok();
  }
  const auto drop_all = d_.log.storage_table().drop_lmqs;
  if (host::ErrorBuffer error; drop_all != nullptr) {
    const tenon_status status =
        drop_all(d_.log.storage_self(), lmqs.data(), lmqs.size(), error.raw());
    if (status < 0) {
      return error.make_error(status, "delete LMQs");
    }
  }
  for (const tenon_lmq_deletion& lmq : lmqs) {
    const std::string_view name = host::text(lmq.name);
    bool fresh = lmq.status == TENON_OK;
    if (drop_all == nullptr) {
      TENON_TRY(fresh, d_.log.drop_topic(name, lmq.phys));
    }
    if (fresh || state_.founded) {  // as in drop_messages()
      local_commits_.forget_topic(name);
      d_.offsets.remove_topic(name);
      TENON_TRY(forget_topic_ ? copied(forget_topic_(name)) : ok());
    }
  }
  return state_.founded ? ok() : copied(d_.offsets.sync());
}

std::string Metadata::export_lmq_deletions(SectionWriter& out, std::string_view known) {
  std::unique_lock lock(mutex_);
  const std::string series = fmt::format("{}.{}.", started_ns_, d_.log.tenure());
  std::string version = series + std::to_string(lmqs_deleted_);
  const auto told =
      known.starts_with(series) ? proto::parse_long(known.substr(series.size())) : std::nullopt;
  if (const auto missed = lmqs_deleted_ - static_cast<std::uint64_t>(told.value_or(0));
      told && missed <= recent_lmqs_.size()) {
    for (std::size_t i = recent_lmqs_.size() - missed; i < recent_lmqs_.size(); ++i) {
      const auto& [name, phys] = recent_lmqs_[i];
      out.add(SectionKind::kDropped, QueueValue{name, 0, static_cast<std::int64_t>(phys)});
    }
    return version;
  }
  lock.unlock();
  d_.log.list_dropped([&](std::string_view name, std::uint32_t, std::int64_t phys) {
    if (name.starts_with(kLightPrefix)) {
      out.add(SectionKind::kDropped, QueueValue{name, 0, phys});
    }
  });
  return version;
}

/// A slave may have the first message of a name that has returned, and still the offsets from before.
void Metadata::forget_outlived_offsets() {
  const std::uint64_t as_of = offsets_as_of_.exchange(TENON_NO_LIMIT);
  if (as_of == TENON_NO_LIMIT || ordered()) {
    return;
  }
  std::map<std::string, bool, std::less<>> deleted_since;
  d_.log.list_dropped([&](std::string_view name, std::uint32_t, std::int64_t phys) {
    deleted_since.emplace(name, phys > 0 && std::cmp_greater_equal(phys, as_of));
  });
  const bool others = deleted_since[std::string(kOtherLmqs)];
  for (const auto& [key, queues] : d_.offsets.table().offsets) {
    const auto [topic, group] = split_offset_key(key);
    const auto own = deleted_since.find(topic);
    if (is_lite_lmq(topic) && (own != deleted_since.end() ? own->second : others)) {
      d_.offsets.remove(group, topic);
    }
  }
}

}  // namespace tenon::broker

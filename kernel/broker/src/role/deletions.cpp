#include "role/deletions.h"

#include "feature/features.h"
#include "log/held_topic.h"
#include "tables/light_topics.h"

#include "tenon/host/call.h"

#include <fmt/format.h>

#include <list>
#include <vector>

namespace tenon::broker {

Result<bool> Deletions::delete_topic(const std::string& name) {
  if (d_.topics.find(name) == nullptr) {
    return true;
  }
  // A put behind the deletion's place would carry a queue offset of the old topic.
  const HeldTopic held(d_.log, name);
  const auto dropped = d_.log.drop_topic(name, d_.log.log_bounds().end);
  if (dropped.has_error() && dropped.error().code != Errc::kUnsupported) {
    return dropped.error();
  }
  TENON_TRY(d_.topics.remove(name));
  const Result<> told = d_.features.topic_deleted(name);
  TENON_TRY(forget_offsets(name));
  TENON_TRY(told);
  return dropped.has_value();
}

Result<> Deletions::forget_offsets(std::string_view topic) {
  d_.offsets.remove_topic(topic);
  TENON_TRY(d_.offsets.sync());
  return forget_topic(topic);
}

Result<> Deletions::delete_group(std::string_view name, bool with_offsets) {
  TENON_TRY(remove_group(name, with_offsets));
  Result<> told = d_.features.group_deleted(name);
  if (with_offsets) {
    d_.offsets.remove_group(name);  // what a feature has committed until it was told
  }
  return told;
}

Result<> Deletions::remove_group(std::string_view name, bool with_offsets) {
  TENON_TRY(d_.groups.remove(name));
  TENON_TRY(forget_group(name));
  if (!with_offsets) {
    return ok();
  }
  d_.offsets.remove_group(name);
  return d_.offsets.sync();
}

/// The offsets go first, so that no failure leaves one to a later LMQ of that name.
Result<> Deletions::delete_lmqs(std::span<tenon_lmq_state> lmqs, Tenure tenure) {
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
  for (tenon_lmq_state& lmq : lmqs) {
    const tenon_queue queue = d_.log.find_queue(host::text(lmq.name), 0);
    const bool same = queue == lmq.queue &&
                      (lmq.max_offset < 0 || d_.log.bounds(queue).max_offset == lmq.max_offset);
    lmq.status = same ? TENON_OK : TENON_CONFLICT;
    if (same) {
      d_.offsets.remove_topic(host::text(lmq.name));
      due.push_back({lmq.name, d_.log.log_bounds().end, TENON_OK, 0});
    }
  }
  return due.empty() ? ok() : remove_lmqs(due, tenure, std::move(held));
}

Result<> Deletions::remove_lmqs(std::span<tenon_lmq_deletion> lmqs,
                                Tenure /*tenure*/,
                                std::shared_ptr<const void> /*held*/) {
  TENON_TRY(d_.offsets.sync());
  const auto forget = [this](std::string_view name, bool fresh) -> Result<> {
    if (!fresh) {
      return ok();
    }
    d_.offsets.remove_topic(name);
    return forget_topic(name);
  };
  TENON_TRY(drop_lmq_queues(lmqs, forget));
  return d_.offsets.sync();
}

Result<> Deletions::drop_lmq_queues(
    std::span<tenon_lmq_deletion> lmqs,
    const std::function<Result<>(std::string_view name, bool fresh)>& dropped) {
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
    TENON_TRY(dropped(name, fresh));
  }
  return ok();
}

}  // namespace tenon::broker

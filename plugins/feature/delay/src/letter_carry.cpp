#include "letter_carry.h"

#include "tenon/base/endian.h"
#include "tenon/feature/dispatch.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/put.h"
#include "tenon/feature/queue_walk.h"
#include "tenon/feature/withdrawal.h"
#include "tenon/letters/journal.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/mirror.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <map>
#include <span>
#include <unordered_set>
#include <vector>

namespace tenon::feature {
namespace {

/// Retention waits for a carry, and a lock lapses. The next round goes on.
constexpr std::uint64_t kLetterCarryNs = 2'000'000'000;

/// The entries of the journal. One that cannot be read leaves its letters pending.
class LetterJournal {
 public:
  explicit LetterJournal(const Log& log)
      : log_(log) {}

  letters::Marks marks_of(const tenon_backlog& backlog) {
    read_on();
    const std::string_view topic = plugin::text(backlog.topic);
    const std::uint64_t first_phys =
        waiting_position(log_, topic, backlog.queue_id, 0).value_or(TENON_NO_LIMIT);
    letters::Marks marks;
    for (const auto& [phys, entry] : entries_[std::string(topic)]) {
      if (phys > first_phys && entry.queue == backlog.queue_id) {
        std::ranges::for_each(entry.marks, [&](const auto& m) { letters::add_mark(marks, m); });
      }
    }
    return marks;
  }

 private:
  void read_on() {
    const auto note = [this](std::int64_t, const Stored& record) {
      if (auto entry = record ? letters::decode_entry(as_text(record->body)) : std::nullopt) {
        const auto group = proto::find_property(record->properties, proto::prop::kTags);
        entries_[std::string(proto::kDlqPrefix).append(group.value_or(""))].emplace_back(
            record->phys_offset, *std::move(entry));
      }
      return true;
    };
    const tenon_queue queue = log_.find_queue(proto::kLettersJournal, 0);
    const tenon_queue_bounds bounds = log_.bounds(queue);
    next_ = visit_records(log_, queue, std::max(next_, bounds.min_offset), bounds.max_offset, note);
  }

  const Log& log_;
  std::int64_t next_ = 0;
  /// By the topic of the letters, with their positions.
  std::map<std::string, std::vector<std::pair<std::uint64_t, letters::Entry>>> entries_{};
};

/// Sends LOCK_BATCH_MQ or UNLOCK_BATCH_MQ for a queue. @return whether the response grants it
bool request_letter_lock(const Broker& broker, std::int32_t code, const tenon_backlog& backlog) {
  constexpr std::uint32_t kTimeoutMs = 3000;
  const std::string body =
      proto::encode(proto::LockRequest{std::string(proto::kLettersGroup),
                                       "retention",
                                       {{std::string(plugin::text(backlog.topic)),
                                         std::string(broker.text("broker.name")),
                                         static_cast<std::int32_t>(backlog.queue_id)}}});
  tenon_invoke request{};
  request.size = sizeof request;
  request.code = code;
  request.timeout_ms = kTimeoutMs;
  request.body = record::bytes_of(body);
  const auto keep_body = [](void* ctx, const tenon_kv* pairs, std::size_t n) noexcept {
    for (const auto& [key, value] : std::span(pairs, n)) {
      if (plugin::text(key) == ":body") {
        *static_cast<std::string*>(ctx) = plugin::text(value);
      }
    }
  };
  std::string response;
  const tenon_sink sink{sizeof sink, 0, &response, keep_body};
  std::int32_t response_code = 0;
  plugin::ErrorText error;
  broker.api().invoke(broker.api().ctx, &request, &response_code, &sink, error.raw());
  const auto held = proto::decode_lock_answer(response);
  return held.has_value() && !held.value().empty();
}

bool is_letter_copy(const proto::MessageView& letter) {
  return letter.prepared_offset > 0 && proto::names_a_record(letter.prepared_offset);
}

/// A producer can set the property, but not the prepared offset.
std::int64_t first_stored_ms(const proto::MessageView& letter) {
  return is_letter_copy(letter) ? letters::died_ms(letter.properties, letter.store_ms)
                                : letter.store_ms;
}

tenon_status put_letter_copy(Log& log, const proto::MessageView& letter) {
  std::string properties = proto::without_property(letter.properties, letters::kDiedAt);
  if (!proto::find_property(properties, proto::prop::kUniqKey)) {  // its position was its id
    append_if_room(properties,
                   proto::prop::kUniqKey,
                   proto::offset_message_id(letter.store_host, letter.phys_offset));
  }
  append_if_room(properties, letters::kDiedAt, std::to_string(first_stored_ms(letter)));
  proto::MessageRecord m = copy_of(letter);
  m.topic = letter.topic;
  m.queue_id = letter.queue_id;
  m.prepared_offset = letter.phys_offset + 1;
  m.properties = properties;
  const Origin origin{static_cast<std::uint64_t>(letter.phys_offset), {letter.topic}};
  return put_message(log, m, 0, origin).status;
}

struct LetterLimits {
  std::uint64_t copied_below = 0;
  std::uint64_t damaged_below = 0;
  std::int64_t expired_ms = 0;
  std::uint64_t deadline_ns = 0;
};

/// One carry in one queue.
class QueueCarry {
 public:
  QueueCarry(Broker& broker, const tenon_backlog& backlog, const LetterLimits& limits)
      : broker_(broker),
        log_(broker.log()),
        backlog_(backlog),
        limits_(limits),
        topic_(plugin::text(backlog.topic)),
        queue_(log_.find_queue(topic_, backlog.queue_id)) {}

  /// Whether the offset could move.
  bool has_work(const letters::Marks& marks) const {
    bool found = letters::first_unmarked(marks, backlog_.from) > backlog_.from;
    visit_records(log_, queue_, backlog_.from, INT64_MAX, [&](std::int64_t at, const Stored& m) {
      found = found || is_given_up(at, m) || (m && is_to_copy(*m));
      return false;
    });
    return found;
  }

  /// Reads the queue for the copies of a carry that has broken off.
  void find_copies() {
    const auto note = [this](std::int64_t, const Stored& letter) {
      if (letter && is_letter_copy(*letter)) {
        copied_before_.insert(letter->prepared_offset - 1);
      }
      return true;
    };
    visit_records(log_, queue_, backlog_.from, log_.bounds(queue_).max_offset, note);
  }

  /// Needs the lock. @return whether the offset stands behind the originals of all copies
  bool run(const letters::Marks& marks) {
    const std::int64_t from = std::max(offset_of(proto::kLettersGroup), backlog_.from);
    const std::int64_t end = log_.bounds(queue_).max_offset;
    bool is_sure = true;
    const std::int64_t passed =
        visit_records(log_, queue_, from, end, [&](std::int64_t at, const Stored& letter) {
          is_sure = at == from || broker_.mono_ns() < limits_.deadline_ns;
          return is_sure && (letters::first_unmarked(marks, at) > at || pass(at, letter));
        });
    if (copies_ > 0) {
      wait_dispatched(log_);  // so that the count moves together with the end of the queue
      commit(letters::kCopiesGroup, offset_of(letters::kCopiesGroup) + copies_);
    }
    write_journal(letters::State::kCarried, carried_);
    if (passed <= from || secure_log(log_)) {
      return false;
    }
    commit(proto::kLettersGroup, passed);
    write_journal(letters::State::kDiscarded, given_up_);
    report_given_up();
    return copied_before_.empty() || is_sure;
  }

 private:
  bool is_to_copy(const proto::MessageView& letter) const {
    return std::cmp_less(letter.phys_offset, limits_.copied_below) &&
           (letter.sys_flag & proto::sys_flag::kInnerBatch) == 0;
  }

  bool is_given_up(std::int64_t offset, const Stored& letter) const {
    return letter ? first_stored_ms(*letter) < limits_.expired_ms
                  : waiting_position(log_, topic_, backlog_.queue_id, offset)
                            .value_or(TENON_NO_LIMIT) < limits_.damaged_below;
  }

  /// @return whether the offset may pass this pending letter
  bool pass(std::int64_t offset, const Stored& letter) {
    if (letter && copied_before_.contains(letter->phys_offset)) {
      letters::append_offset(carried_, offset);
    } else if (is_given_up(offset, letter)) {
      letters::append_offset(given_up_, offset);
    } else if (letter && is_to_copy(*letter) && put_letter_copy(log_, *letter) >= 0) {
      letters::append_offset(carried_, offset);
      ++copies_;
    } else {
      return false;
    }
    return true;
  }

  /// Without an entry, the tool takes the letters behind the offset for resent ones.
  void write_journal(letters::State state, const std::vector<letters::Mark>& runs) {
    const std::string_view group = proto::group_of_failed(topic_);
    if (runs.empty() || group.empty() || !broker_.durable_topic(proto::kLettersJournal)) {
      return;
    }
    std::string properties;
    proto::append_property(properties, proto::prop::kTags, group);
    proto::append_property(
        properties, letters::kCopies, std::to_string(offset_of(letters::kCopiesGroup)));
    for (const std::string& body : letters::encode_entries(backlog_.queue_id, state, runs)) {
      const proto::MessageRecord entry{.topic = proto::kLettersJournal,
                                       .born_ms = broker_.wall_ms(),
                                       .born_host = broker_.store_host(),
                                       .store_host = broker_.store_host(),
                                       .body = as_bytes(body),
                                       .properties = properties};
      std::ignore = put_message(log_, entry);
    }
  }

  void report_given_up() const {
    std::int64_t count = 0;
    for (const letters::Mark& run : given_up_) {
      count += run.end - run.begin;
    }
    broker_.count_deleted(proto::group_of_failed(topic_), topic_, count);
  }

  std::int64_t offset_of(std::string_view group) const {
    const tenon_host_feature& api = broker_.api();
    return std::max<std::int64_t>(
        api.offset(api.ctx, plugin::str(group), backlog_.topic, backlog_.queue_id), 0);
  }

  void commit(std::string_view group, std::int64_t offset) const {
    const tenon_host_feature& api = broker_.api();
    api.commit(api.ctx, plugin::str(group), backlog_.topic, backlog_.queue_id, offset);
  }

  Broker& broker_;
  Log& log_;
  const tenon_backlog& backlog_;
  const LetterLimits& limits_;
  const std::string_view topic_;
  const tenon_queue queue_;
  std::unordered_set<std::int64_t> copied_before_{};  ///< positions of originals
  std::vector<letters::Mark> carried_{};
  std::vector<letters::Mark> given_up_{};
  std::int64_t copies_ = 0;
};

}  // namespace

void restore_copy_counts(Broker& broker) {
  const Log& log = broker.log();
  const tenon_host_feature& api = broker.api();
  const auto restore = [&](std::int64_t, const Stored& record) {
    const auto value = [&](std::string_view name) {
      return record ? proto::find_property(record->properties, name).value_or("") : "";
    };
    const std::int64_t copies = proto::parse_long(value(letters::kCopies)).value_or(0);
    const auto entry = copies > 0 ? letters::decode_entry(as_text(record->body)) : std::nullopt;
    const std::string topic = std::string(proto::kDlqPrefix).append(value(proto::prop::kTags));
    if (entry && std::cmp_greater(record->phys_offset, log.deleted_at(topic))) {
      const auto id = static_cast<std::uint32_t>(entry->queue);
      const tenon_str group = plugin::str(letters::kCopiesGroup);
      if (copies <= log.bounds(log.find_queue(topic, id)).max_offset &&
          copies > api.offset(api.ctx, group, plugin::str(topic), id)) {
        api.commit(api.ctx, group, plugin::str(topic), id, copies);
      }
    }
    return true;
  };
  // Offsets are saved every few seconds, so only the last entries matter.
  constexpr std::int64_t kEntriesRead = 4096;
  const tenon_queue queue = log.find_queue(proto::kLettersJournal, 0);
  const tenon_queue_bounds bounds = log.bounds(queue);
  visit_records(log,
                queue,
                std::max(bounds.min_offset, bounds.max_offset - kEntriesRead),
                bounds.max_offset,
                restore);
}

void LetterCarrier::relieve(Broker& broker, const tenon_relief& relief) {
  const Log& log = broker.log();
  std::vector<tenon_backlog> queues(relief.backlogs, relief.backlogs + relief.count);
  std::erase_if(queues, [](const auto& q) { return (q.flags & TENON_BACKLOG_DEAD_LETTERS) == 0; });
  if (queues.empty() || !log.writable() || !wait_dispatched(log)) {
    return;
  }
  if (const std::uint64_t tenure = log.tenure(); std::exchange(tenure_, tenure) != tenure) {
    settled_.clear();
  }
  LetterJournal journal(log);
  const auto fill = [&](CarryPlan& plan) {
    for (const tenon_backlog& one : queues) {
      const letters::Marks marks = journal.marks_of(one);
      plan.add_queue(log, log.find_queue(plugin::text(one.topic), one.queue_id), [&](auto from) {
        return letters::first_unmarked(marks, std::max(from, one.from));
      });
    }
  };
  const LetterLimits limits{.copied_below = planner_.plan(broker, relief.below, fill).limit,
                            .damaged_below = damage_limit(log, relief),
                            .expired_ms = log.is_doubtful() ? 0 : relief.expired_ms,
                            .deadline_ns = broker.mono_ns() + kLetterCarryNs};
  for (const tenon_backlog& one : queues) {
    QueueCarry carry(broker, one, limits);
    if (broker.mono_ns() > limits.deadline_ns || !carry.has_work(journal.marks_of(one))) {
      continue;
    }
    std::pair name(std::string(plugin::text(one.topic)), one.queue_id);
    if (settled_.erase(name) == 0) {
      carry.find_copies();
    }
    // The journal of a resend that has just ended may not be readable yet.
    if (request_letter_lock(broker, proto::RequestCode::kLockBatchMq, one) &&
        wait_dispatched(log) && log.tenure() == tenure_ && carry.run(journal.marks_of(one))) {
      settled_.insert(std::move(name));
    }
    request_letter_lock(broker, proto::RequestCode::kUnlockBatchMq, one);
  }
}

}  // namespace tenon::feature

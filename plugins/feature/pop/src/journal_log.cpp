#include "journal_log.h"

#include "queue_reader.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/log.h"
#include "tenon/feature/holds.h"
#include "tenon/feature/put.h"

#include <algorithm>

namespace tenon::pop {
namespace {

constexpr std::size_t kGrowthBytes = std::size_t{4} << 20;
constexpr std::int64_t kRewriteEveryMs = 3'600'000;
constexpr std::int64_t kRetryAppendMs = 500;
constexpr std::chrono::milliseconds kStateSafeWait{1000};

}  // namespace

JournalLog::JournalLog(feature::Broker& broker)
    : broker_(broker),
      checkpoints_(broker.api(), "pop", 1) {
  broker.declare_topic(kJournalTopic, 0);
}

std::unique_ptr<Ledger> JournalLog::replay(std::int64_t now_ms, std::int64_t lease_until_ms) {
  QueueRead read{.queue = broker_.log().find_queue(kJournalTopic, 0), .count_max = 32};
  const tenon_queue_bounds bounds = broker_.log().bounds(read.queue);
  const auto checkpoint = checkpoints_.start().from;
  const bool usable = checkpoint && checkpoint->values.at(0) < bounds.max_offset;
  read.offset = std::max(usable ? checkpoint->values.at(0) : 0, bounds.min_offset);

  Replay replay(broker_.wall_ms(), now_ms, lease_until_ms);
  std::int64_t expected = read.offset;
  const auto apply = [&](const Stored& record) {
    if (record.offset != expected) {
      replay.note_gap();
    }
    expected = record.offset + 1;
    replayed_phys_ = static_cast<std::uint64_t>(record.message.phys_offset);
    if (crc32_java(record.message.body) == record.message.body_crc) {
      replay.apply(as_text(record.message.body), replayed_phys_);
    } else {
      replay.note_gap();
    }
  };
  while (read.offset < bounds.max_offset) {
    read.offset = std::max(read_queue(broker_, read, apply).next, read.offset + 1);
  }
  if (expected < bounds.max_offset) {
    replay.note_gap();
  }
  if (!replay.has_state() && bounds.max_offset > bounds.min_offset) {
    log_warn("broker",
             "the POP journal is damaged, expired or of a later version; groups go on at their "
             "committed offsets, so messages may be delivered again");
  }
  auto ledger = replay.finish();
  end_ = 0;
  state_offset_ = -1;
  outdated_ = !ledger->windows().empty();
  failure_ = TENON_OK;
  return ledger;
}

std::vector<std::string> JournalLog::take_events(std::size_t part) const {
  const std::scoped_lock lock(*parts_.at(part).mutex);
  return parts_[part].ledger->journal().take();
}

std::vector<std::string> JournalLog::take_whole_state() const {
  std::vector<std::unique_lock<std::mutex>> locks;
  std::vector<Ledger*> ledgers;
  for (const JournalPart& part : parts_) {
    locks.emplace_back(*part.mutex);
    ledgers.push_back(part.ledger);
  }
  ledgers.front()->rewrite(std::span(ledgers).subspan(1));
  return ledgers.front()->journal().take();
}

Journaled JournalLog::flush(std::size_t part, std::int64_t now_ms) {
  const std::scoped_lock lock(mutex_);
  std::vector<std::string> bodies = take_events(part);
  if (failure_ < 0 && now_ms < retry_ms_) {
    return {failure_, end_};
  }
  if (!outdated_ && bodies.empty()) {
    return {TENON_OK, end_};
  }
  const bool whole = outdated_ || state_offset_ < 0 || bytes_ > kGrowthBytes + 5 * state_bytes_;
  outdated_ = true;  // unless all goes well
  if (whole) {
    bodies = take_whole_state();
    bytes_ = 0;
  }
  std::int64_t first_offset = 0;
  const tenon_status status = append(bodies, first_offset);
  if (status < 0 && failure_ >= 0 && broker_.log().writable()) {
    log_error("broker",
              "the POP journal cannot be written, acknowledgements fail until it can reason={}",
              to_string(static_cast<Errc>(status)));
  }
  failure_ = std::min<tenon_status>(status, TENON_OK);
  retry_ms_ = now_ms + kRetryAppendMs;
  outdated_ = status < 0;
  if (whole && status >= 0) {
    state_offset_ = first_offset;
    state_ms_ = now_ms;
    state_bytes_ = bytes_;
    if (const auto point = broker_.log().point_at(end_); point && broker_.log().writable()) {
      checkpoints_.offer({*point, {first_offset}});
    }
  }
  return {failure_, end_};
}

void JournalLog::invalidate() {
  const std::scoped_lock lock(mutex_);
  outdated_ = true;
}

tenon_status JournalLog::append(const std::vector<std::string>& bodies,
                                std::int64_t& first_offset) {
  proto::MessageRecord m;
  m.topic = kJournalTopic;
  m.born_ms = broker_.wall_ms();
  m.born_host = m.store_host = broker_.store_host();
  for (const std::string& body : bodies) {
    m.body = as_bytes(body);
    const tenon_append_result result = feature::put_message(broker_.log(), m);
    if (result.status < 0) {
      return result.status;
    }
    first_offset = &body == bodies.data() ? result.queue_offset : first_offset;
    end_ = result.phys + result.bytes;
    bytes_ += result.bytes;
  }
  return TENON_OK;
}

void JournalLog::keep_ahead_of_retention(std::int64_t now_ms) {
  const feature::Log& log = broker_.log();
  const std::scoped_lock lock(mutex_);
  if (state_offset_ >= 0 &&
      (now_ms - state_ms_ >= std::min(kRewriteEveryMs, feature::carry_after_ms(broker_)) ||
       log.bounds(log.find_queue(kJournalTopic, 0)).min_offset > state_offset_)) {
    outdated_ = true;
  }
}

void JournalLog::hold(const tenon_queue_sink& out) const {
  const auto safe = checkpoints_.safe();
  feature::hold_state(broker_, kJournalTopic, safe ? safe->values.at(0) : 0, out);
}

void JournalLog::relieve(std::uint64_t below, std::int64_t now_ms) {
  {
    const std::scoped_lock lock(mutex_);
    const auto phys = feature::waiting_position(broker_.log(), kJournalTopic, 0, state_offset_);
    if (!phys || *phys >= below) {
      return;
    }
    outdated_ = true;
  }
  // The hold moves only then, and nothing else may ask for a flush soon.
  static_cast<void>(broker_.log().wait_safe(flush(0, now_ms).end, kStateSafeWait));
}

}  // namespace tenon::pop

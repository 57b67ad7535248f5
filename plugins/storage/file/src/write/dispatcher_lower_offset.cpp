// A record that is newer than all of its queue, and has an offset that the queue has given away. Where
// deletions are records, its writer's queue or ours is damaged. But RocketMQ and releases up to 1.2.0 write
// none, so in their part of the log an offset 0 may show a deletion. Only this file judges that.
#include "integrity/queue_entries.h"
#include "write/dispatcher.h"

#include "tenon/store/light_queues.h"

namespace tenon::store_file {

/// @param own  the queue is that of the record, and no LMQ that it names
Dispatcher::LowerOffset Dispatcher::judge_lower_offset(ConsumeQueue& queue,
                                                       const PlacedUnit& placed,
                                                       bool own) {
  if (queue.files().empty() ||
      (queue.max_phys() <= log_.files().first_base() && (own || placed.offset == 0))) {
    return LowerOffset::kBeginsAnew;  // which drops nothing
  }
  const std::uint64_t phys = placed.unit.phys;
  if (placed.offset > 0 || origins_.reuses_zero(phys)) {
    return LowerOffset::kDamage;
  }
  if (rebuilding_) {
    return LowerOffset::kBeginsAnew;  // else the first reading would have noted it
  }
  if (const auto anew =
          replay_ != nullptr ? replay_->begins_anew(queue, placed.unit, own) : std::nullopt) {
    return *anew ? LowerOffset::kBeginsAnew : LowerOffset::kDamage;
  }
  const std::scoped_lock lock(told_mutex_);
  // A replication that orders deletions knows none from before its first record.
  const std::uint64_t since = deletions_told_to_ == TENON_NO_LIMIT ? queue.max_phys() - 1 : phys;
  return since < deletions_told_from_ ? LowerOffset::kBeginsAnew
         : phys < deletions_told_to_  ? LowerOffset::kDamage
                                      : LowerOffset::kNotKnown;
}

/// If the queue's entry at that offset is not what the log says, the queue is wrong and is rebuilt. Else the
/// log has two records for one offset, and every node keeps the first.
Result<> Dispatcher::misplace(ConsumeQueue& queue, const PlacedUnit& placed, bool own) {
  const std::uint64_t phys = placed.unit.phys;
  const auto count = [&](std::uint64_t more) {
    const std::scoped_lock lock(told_mutex_);
    auto& [records, last_phys] = misplaced_[queue.topic()];
    records += phys > last_phys ? more : 0;
    last_phys = more > 0 ? std::max(last_phys, phys) : last_phys;
    return records;
  };
  const auto entry_is_wrong = [&] {
    Unit there;
    const auto read = queue.read(placed.offset, &there, 1);
    return read && read.value() == 1 && placed.offset >= queue.min_offset() &&
           queue.type() == QueueType::kSimple &&
           !is_damaged(log_, integrity_, there, visible_limit()) &&
           !is_record_of(log_, queue, placed.offset, there);
  };
  if (own && status_.is_active() && status_.is_replica() && !rebuilding_ && count(0) == 0 &&
      entry_is_wrong()) {
    TENON_TRY(empty_queues({&queue}));
    TENON_TRY(keeper_.apply_origin(queue, false));
    status_.count_rebuilds(1);
    TENON_TRY(read_again(0, phys, [&](std::string_view topic) { return topic == queue.topic(); }));
    host_.log(LogLevel::kWarn,
              "a queue differed from the log, and is rebuilt from it queue={}/{}",
              queue.topic(),
              queue.id());
    if (placed.offset >= queue.max_offset()) {
      return ok();
    }
  }
  if (placed.offset == 0 && (own || status_.is_replica())) {  // a rebuild has no master to ask
    origins_.add_reused_zero(phys);
    TENON_TRY(origins_.commit());
  }
  if (own) {  // a broker of an earlier release may have stored the LMQ offsets that a producer claimed
    count(1);
    host_.log(
        LogLevel::kError,
        "a record has an offset that its queue has given away, so the broker that stored it "
        "had a damaged queue; the queue is kept, and this message is found only by its key or "
        "id queue={}/{} next_offset={} new_offset={} phys={}",
        queue.topic(),
        queue.id(),
        queue.max_offset(),
        placed.offset,
        phys);
  }
  return ok();
}

/// Those that this process has met, as long as the log has them and their topic lives.
std::uint64_t Dispatcher::misplaced_records() {
  const std::scoped_lock lock(told_mutex_);
  std::uint64_t sum = 0;
  for (const auto& [topic, found] : misplaced_) {
    const bool gone = found.last_phys < log_.min() || found.last_phys >= log_.end() ||
                      origins_.hides(topic, kWholeTopic, found.last_phys);
    sum += gone ? 0 : found.records;
  }
  return sum;
}

std::uint64_t Dispatcher::deletions_told_from() {
  const std::scoped_lock lock(told_mutex_);
  return deletions_told_from_;
}

/// Makes a queue ready for a record that does not continue it.
/// @return kNotReady: dispatch has to wait before this record
Result<> Dispatcher::follow_offset(ConsumeQueue& queue, const PlacedUnit& placed, bool own) {
  const std::uint64_t phys = placed.unit.phys;
  if (placed.offset == queue.max_offset() || phys < queue.max_phys()) [[likely]] {
    return ok();
  }
  const bool is_empty = queue.max_phys() <= log_.files().first_base();
  if (placed.offset > queue.max_offset()) {
    return is_empty && !queue.can_reach(placed.offset) ? keeper_.restart_queue(queue, placed.offset)
                                                       : ok();
  }
  const auto say = [&](LogLevel level, std::string_view what) {
    host_.log(level,
              "{} queue={}/{} next_offset={} new_offset={} phys={}",
              what,
              queue.topic(),
              queue.id(),
              queue.max_offset(),
              placed.offset,
              phys);
  };
  const LowerOffset verdict = judge_lower_offset(queue, placed, own);
  if (verdict == LowerOffset::kNotKnown) {
    if (waits_at_.exchange(phys) != phys) {
      say(LogLevel::kInfo, "later messages wait until the master says whether a topic was deleted");
    }
    return Error{Errc::kNotReady, "the master's deletions are not known"};
  }
  if (verdict == LowerOffset::kDamage) {
    return misplace(queue, placed, own);
  }
  // The host looks among the deletions for lite topics whose offsets are of an earlier life.
  const bool deleted = placed.offset == 0 && store::is_lite(queue.topic());
  origins_.add(queue.topic(), deleted ? kWholeTopic : queue.id(), {phys, placed.offset});
  TENON_TRY(origins_.commit());
  say(is_empty ? LogLevel::kInfo : LogLevel::kWarn,
      "queue starts over, as after its topic was deleted and created again");
  return keeper_.restart_queue(queue, placed.offset);
}

/// For a log that is cut there.
void Dispatcher::forget_deletions_told(std::uint64_t phys) {
  const std::scoped_lock lock(told_mutex_);
  if (deletions_told_to_ != TENON_NO_LIMIT) {
    deletions_told_to_ = std::min(deletions_told_to_, phys);
  }
  waits_at_ = TENON_NO_LIMIT;
}

void Dispatcher::set_deletions_told(std::uint64_t from, std::uint64_t to) {
  const std::scoped_lock lock(told_mutex_);
  deletions_told_from_ = from;
  deletions_told_to_ = to;
  if (waits_at_.load() == dispatched_.load()) {
    waker_.wake();
  }
}

}  // namespace tenon::store_file

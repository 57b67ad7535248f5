// Makes the queues of some topics anew from the log, where they turn out not to be what it says. Dispatch
// waits meanwhile, and so does a promotion.
#include "integrity/queue_entries.h"
#include "write/dispatcher.h"

#include "tenon/store/light_queues.h"

#include <algorithm>
#include <array>
#include <set>

namespace tenon::store_file {

namespace {
/// An origin of this name says that no LMQ was left out because of an option. No topic has a slash.
constexpr std::string_view kLmqsAreWhole = "/lmqs";
/// The log up to this one's position is of a broker that noted no deletions; its offset is 1 once they are found.
constexpr std::string_view kForeignLog = "/foreign";
/// One of this name says that the queues have been searched for what lacks_parts() finds.
constexpr std::string_view kPackedAreWhole = "/packed";

/// Whether an ordinary queue has fewer units of a packed batch than it has messages.
Result<bool> lacks_parts(CommitLog& log, ConsumeQueue& queue) {
  const auto goes_on = [&log](const Unit& unit, std::int64_t next) {
    const FilePin file = unit.is_filler() || unit.is_end() ? FilePin{} : log.files().pin(unit.phys);
    if (!file) {
      return false;
    }
    const auto m = sound_record({file->at(unit.phys), file->end() - unit.phys}, unit.phys, false);
    return m && proto::is_packed_batch(m.value()) &&
           next < m.value().queue_offset + proto::inner_batch_count(m.value());
  };
  std::array<Unit, 256> units{};
  Unit before{};
  std::int64_t offset = queue.min_offset();
  for (std::size_t got = 1; got > 0 && offset < queue.max_offset();) {
    TENON_TRY(got, queue.read(offset, units.data(), units.size()));
    for (const Unit& unit : std::span(units).first(got)) {
      if (unit.is_filler() && goes_on(before, offset)) {
        return true;
      }
      before = unit;
      ++offset;
    }
  }
  return goes_on(before, offset);
}
}  // namespace

/// A crash during the rebuild must not leave a manifest that vouches for half a queue.
Result<> Dispatcher::empty_queues(const std::vector<ConsumeQueue*>& queues) {
  TENON_TRY(manifest_.withdraw());
  for (ConsumeQueue* queue : queues) {
    if (queue->max_phys() > log_.files().first_base()) {  // else it alone knows its next offset
      const std::scoped_lock lock(keeper_.trim_mutex());
      queue->begin_anew(0);
    }
  }
  return keeper_.sync_erasures();
}

Result<> Dispatcher::put_again(std::string_view topic,
                               std::uint32_t queue_id,
                               std::int64_t offset,
                               const proto::MessageView& m) {
  const auto phys = static_cast<std::uint64_t>(m.phys_offset);
  if (offset < 0 || offset > store_format::kQueueOffsetMax ||
      origins_.hides(topic, queue_id, phys)) {
    return ok();
  }
  tenon_queue handle = 0;
  ConsumeQueue* queue = queues_.find_or_create(topic, queue_id, handle);
  if (queue == nullptr) {
    return too_many_queues();
  }
  const bool own = m.topic == topic;
  const PlacedUnit placed{
      {phys, static_cast<std::uint32_t>(m.total_bytes), store::stored_tags_code(m, host_)},
      offset,
      own ? offsets_taken_by(m, queue->type()) : 1,
      m.store_ms};
  if (offset < queue->max_offset() && !own && !store::enters_light_queues(m.topic)) {
    return ok();
  }
  TENON_TRY(follow_offset(*queue, placed, own));
  if (offset < queue->max_offset() || (queue->max_phys() != 0 && !queue->can_reach(offset))) {
    return ok();
  }
  const bool inner =
      own && (m.sys_flag & proto::sys_flag::kInnerBatch) != 0 && proto::inner_message_count(m) > 0;
  return inner ? put_inner(*queue, placed, m) : queue->put(placed);
}

/// Those in [from, to) that can have an entry, until `use` fails.
Result<> Dispatcher::for_each_record(
    std::uint64_t from,
    std::uint64_t to,
    const std::function<Result<>(const proto::MessageView&)>& use) {
  for (std::uint64_t pos = std::max(from, log_.files().first_base()); pos < to;) {
    const FilePin file = log_.files().pin(pos);
    if (!file) {  // it has expired
      pos += log_.file_bytes() - pos % log_.file_bytes();
      continue;
    }
    const std::span<const std::uint8_t> rest{file->at(pos), file->end() - pos};
    const auto read = sound_record(rest, pos, false);
    if (!read) {
      pos = store::peek_frame(rest).kind == store::FrameKind::kBlank
                ? file->end()
                : SegmentReader(*file.get(), SegmentReader::From::kCache)
                      .next_frame(pos, std::min(to, file->end()));
      continue;
    }
    const proto::MessageView& m = read.value();
    pos += static_cast<std::uint32_t>(m.total_bytes);
    if (store::has_queue_entry(m.sys_flag) && m.queue_id >= 0) {
      TENON_TRY(use(m));
    }
  }
  return ok();
}

/// Gives the records in [from, to) their entries in the chosen topics. Nobody is told of an arrival.
Result<> Dispatcher::read_again(std::uint64_t from,
                                std::uint64_t to,
                                const std::function<bool(std::string_view)>& chosen) {
  TENON_CHECK(!rebuilding_, "one rebuild has begun another");
  rebuilding_ = true;
  Result<> all = for_each_record(from, to, [&](const proto::MessageView& m) {
    assume_dispatch_role();
    Result<> done = ok();
    if (chosen(m.topic) && store::is_readable_topic(m.topic)) {
      done = put_again(m.topic, static_cast<std::uint32_t>(m.queue_id), m.queue_offset, m);
    }
    if (const auto texts = store::light_texts(m.properties); store::are_light_names(texts.queues)) {
      store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
        assume_dispatch_role();
        if (done && chosen(name)) {
          done = put_again(name, store::kLightQueueId, offset, m);
        }
      });
    }
    return done;
  });
  rebuilding_ = false;
  if (!all) {
    status_.fail(all.error());  // the next start compares the queues with the whole log
  }
  return all;
}

/// From the log below `to`. Nothing appends to these topics meanwhile.
Result<> Dispatcher::rebuild_topics(const Lives& lives, std::uint64_t to) {
  if (lives.empty()) {
    return ok();
  }
  std::vector<ConsumeQueue*> queues;
  std::uint64_t from = to;
  for (const auto& [topic, begins] : lives) {
    std::ranges::copy(queues_.of_topic(topic), std::back_inserter(queues));
    from = std::min(from, begins);
  }
  host_.log(LogLevel::kWarn,
            "queues differ from the log, and are rebuilt from it topics={} first={} from_phys={}",
            lives.size(),
            lives.begin()->first,
            from);
  TENON_TRY(empty_queues(queues));
  for (const auto& [topic, begins] : lives) {
    origins_.add(topic, kWholeTopic, {begins, 0});
    const std::scoped_lock lock(told_mutex_);
    misplaced_.erase(topic);
  }
  for (ConsumeQueue* queue : queues) {
    TENON_TRY(keeper_.apply_origin(*queue, false));
  }
  status_.count_rebuilds(1);
  TENON_TRY(read_again(from, to, [&](std::string_view topic) { return lives.contains(topic); }));
  for (const auto& [topic, begins] : lives) {
    if (begins > 0) {
      drop_deleted_topic(topic, begins);
    }
    for (ConsumeQueue* queue : queues_.of_topic(topic)) {
      queue->rebuild_counter();
    }
  }
  return ok();
}

/// RocketMQ and Tenon 1.0 delete a topic by removing its queues. The followers of a Raft group have only the
/// log, so its founder looks once for records that lie before all entries of their topic. Recovery.
/// @param is_foreign  such a broker has written the log last
Result<> Dispatcher::find_foreign_deletions(bool is_foreign, std::uint64_t to) {
  if (is_foreign && to > log_.files().first_base()) {
    origins_.add(kForeignLog, 0, {to, 0});
  }
  const auto foreign = origins_.find(kForeignLog, 0);
  if (const std::scoped_lock lock(told_mutex_); !foreign || foreign->offset > 0 ||
                                                !status_.is_replica() ||
                                                deletions_told_to_ != TENON_NO_LIMIT) {
    return ok();
  }
  to = std::min(to, foreign->phys);
  host_.log(LogLevel::kInfo, "reading the log once, to find its deleted topics bytes={}", to);
  std::map<std::string, std::uint64_t, std::less<>> deleted;
  std::set<std::string, std::less<>> begun;
  TENON_TRY(for_each_record(0, to, [&](const proto::MessageView& m) {
    assume_dispatch_role();
    const auto end =
        static_cast<std::uint64_t>(m.phys_offset) + static_cast<std::uint32_t>(m.total_bytes);
    if (begun.contains(m.topic) || !store::is_readable_topic(m.topic)) {
      return ok();
    }
    if (has_entries_before(m.topic, end)) {
      begun.emplace(m.topic);
    } else {
      deleted[std::string(m.topic)] = end;
    }
    return ok();
  }));
  for (const auto& [topic, phys] : deleted) {
    origins_.add(topic, kWholeTopic, {phys, 0});
  }
  origins_.add(kForeignLog, 0, {to, 1});
  return ok();
}

/// Release 1.2.0 and earlier made no LMQs on a replica without multi_dispatch. So a replicated store reads
/// its log once for them, when it first starts with that option. Recovery.
Result<> Dispatcher::complete_lmqs(std::uint64_t to) {
  if (!status_.is_replica() || !options_.multi_dispatch || origins_.find(kLmqsAreWhole, 0)) {
    return ok();
  }
  if (to > log_.files().first_base()) {
    host_.log(LogLevel::kInfo, "reading the log once, so that no LMQ lacks a message bytes={}", to);
    TENON_TRY(empty_queues(queues_.lights_from({}, kQueuesMax)));
    for (ConsumeQueue* queue : queues_.lights_from({}, kQueuesMax)) {
      TENON_TRY(keeper_.apply_origin(*queue, false));
    }
    TENON_TRY(read_again(0, to, store::is_light));
  }
  origins_.note_searched(kLmqsAreWhole);
  return ok();
}

/// Release 1.2.0 and earlier give a compressed batch one unit in an ordinary queue. They can have got one
/// in a copied log, or from a replication that does not keep it from them. So a replicated store reads
/// those queues once, at its first start after them. Recovery.
Result<> Dispatcher::complete_packed_batches(std::uint64_t to) {
  if (!status_.is_replica() || origins_.find(kPackedAreWhole, 0)) {
    return ok();
  }
  Lives lacking;
  for (ConsumeQueue* queue : queues_.all()) {
    if (queue->type() != QueueType::kSimple || store::is_light(queue->topic())) {
      continue;
    }
    TENON_TRY(const bool lacks, lacks_parts(log_, *queue));
    if (lacks) {
      lacking[queue->topic()] =
          origins_.find(queue->topic(), kWholeTopic).value_or(QueueOrigin{}).phys;
    }
  }
  TENON_TRY(rebuild_topics(lacking, to));
  origins_.note_searched(kPackedAreWhole);
  return ok();
}

/// From the queues, and from the records that are in none yet.
void Dispatcher::rebuild_counters() {
  queues_.for_each([](ConsumeQueue& queue) { queue.rebuild_counter(); });
  count_undispatched(0, {});
}

/// Makes the counters follow the records from there on that are not dispatched.
/// @param only_topic  empty: all
void Dispatcher::count_undispatched(std::uint64_t from, std::string_view only_topic) {
  std::uint64_t pos = std::max(dispatched_.load(std::memory_order_relaxed), log_.min());
  const std::uint64_t end = log_.written();
  const auto queue_of_record = [&](std::string_view topic, std::uint32_t id) -> ConsumeQueue* {
    if ((!only_topic.empty() && topic != only_topic) || origins_.hides(topic, id, pos)) {
      return nullptr;
    }
    tenon_queue handle = 0;
    ConsumeQueue* queue = queues_.find_or_create(topic, id, handle);
    return queue != nullptr && pos >= queue->max_phys() ? queue : nullptr;
  };
  while (pos < end && from < end) {
    MappedFile* file = log_.files().find(pos);
    if (file == nullptr) {
      return;
    }
    const std::span<const std::uint8_t> rest{file->at(pos),
                                             static_cast<std::size_t>(file->end() - pos)};
    const store::FrameHead head = store::peek_frame(rest);
    if (head.kind != store::FrameKind::kRecord) {
      pos = file->end();  // filler, or what dispatch will skip too
      continue;
    }
    const auto m = store::parse_record(rest.first(head.bytes), false);
    if (m && store::has_queue_entry(m.value().sys_flag) && m.value().queue_id >= 0 &&
        m.value().queue_offset >= 0 && m.value().queue_offset <= store_format::kQueueOffsetMax &&
        store::is_readable_topic(m.value().topic)) {
      const proto::MessageView& record = m.value();
      if (auto* queue =
              queue_of_record(record.topic, static_cast<std::uint32_t>(record.queue_id))) {
        queue->set_next(record.queue_offset + offsets_taken_by(record, queue->type()));
      }
      const store::LightTexts texts = store::light_texts(record.properties);
      if (store::enters_light_queues(record.topic) && store::are_light_names(texts.queues)) {
        store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
          if (auto* queue = queue_of_record(name, store::kLightQueueId)) {
            queue->set_next(std::min(offset, store_format::kQueueOffsetMax) + 1);
          }
        });
      }
    }
    pos += head.bytes;
  }
}

}  // namespace tenon::store_file

// Makes the queues of some topics anew from the log, where they turn out not to be what it says. Dispatch
// waits meanwhile, and so does a promotion.
#include "store.h"

#include "tenon/store/light_queues.h"

#include <algorithm>

namespace tenon::store_file {

namespace {
/// An origin of this name says that no LMQ was left out because of an option. No topic has a slash.
constexpr std::string_view kLmqsAreWhole = "/lmqs";
}  // namespace

/// A crash during the rebuild must not leave a manifest that vouches for half a queue.
Result<> Store::empty_queues(const std::vector<ConsumeQueue*>& queues) {
  TENON_TRY(withdraw_manifest());
  for (ConsumeQueue* queue : queues) {
    if (queue->max_phys() > log_.files().first_base()) {  // else it alone knows its next offset
      const std::scoped_lock lock(trim_mutex_);
      queue->begin_anew(0);
    }
  }
  return sync_erasures();
}

Result<> Store::put_again(std::string_view topic,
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
  limit_mappings();
  const bool inner =
      own && (m.sys_flag & proto::sys_flag::kInnerBatch) != 0 && proto::InnerBatch(m).count() > 0;
  return inner ? put_inner(*queue, placed, m.body) : queue->put(placed);
}

/// Gives the records in [from, to) their entries in the chosen topics. Nobody is told of an arrival.
Result<> Store::read_again(std::uint64_t from,
                           std::uint64_t to,
                           const std::function<bool(std::string_view)>& chosen) {
  Result<> done = ok();
  rebuilding_ = true;
  for (std::uint64_t pos = std::max(from, log_.files().first_base()); done && pos < to;) {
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
    pos += m.total_bytes;
    if (!store::has_queue_entry(m.sys_flag) || m.queue_id < 0) {
      continue;
    }
    if (chosen(m.topic) && store::is_readable_topic(m.topic)) {
      done = put_again(m.topic, static_cast<std::uint32_t>(m.queue_id), m.queue_offset, m);
    }
    if (const auto texts = store::light_texts(m.properties); store::are_light_names(texts.queues)) {
      store::for_each_light(texts, [&](std::string_view name, std::int64_t offset) {
        if (done && chosen(name)) {
          done = put_again(name, store::kLightQueueId, offset, m);
        }
      });
    }
  }
  rebuilding_ = false;
  ++rebuilds_;
  if (!done) {
    fail(done.error());  // the next start compares the queues with the whole log
  }
  return done;
}

/// From the log below `to`. Nothing appends to these topics meanwhile. Dispatch role.
Result<> Store::rebuild_topics(const Lives& lives, std::uint64_t to) {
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
    TENON_TRY(apply_origin(*queue, false));
  }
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

/// Release 1.2.0 and earlier made no LMQs on a replica without multi_dispatch. So a replicated store reads
/// its log once for them, when it first starts with that option. Recovery.
Result<> Store::complete_light_queues(std::uint64_t to) {
  if (!replica_.load() || !options_.multi_dispatch || origins_.find(kLmqsAreWhole, 0)) {
    return ok();
  }
  if (to > log_.files().first_base()) {
    host_.log(LogLevel::kInfo, "reading the log once, so that no LMQ lacks a message bytes={}", to);
    TENON_TRY(empty_queues(queues_.lights_from({}, kQueuesMax)));
    for (ConsumeQueue* queue : queues_.lights_from({}, kQueuesMax)) {
      TENON_TRY(apply_origin(*queue, false));
    }
    TENON_TRY(read_again(0, to, store::is_light));
    --rebuilds_;  // nothing was damaged
  }
  origins_.add(kLmqsAreWhole, 0, {0, 1});
  return ok();
}

}  // namespace tenon::store_file

// How messages get into the lines; batcher_send.cpp has how they leave.
#include "producer/batcher.h"

#include "client/errors.h"
#include "message/message_text.h"
#include "producer/producer_core.h"

#include "tenon/proto/properties.h"

#include <algorithm>
#include <chrono>

namespace tenon::sdk::detail {
namespace {

// A broker adds a header and the topic to each message. With these three the stored batch stays far
// below the 4 MiB that Java brokers encode it in, and the properties below their limit.
constexpr std::size_t kBatchMaxBytes = std::size_t{1} << 20;
constexpr std::size_t kBatchMaxMessages = 1024;
constexpr std::size_t kBatchPropertiesMaxBytes = std::size_t{16} << 10;
/// For a broker that stores a batch as one record.
constexpr std::size_t kGrownMaxMessages = 8192;

/// A batch times out with its oldest message, so it takes no more after this part of the time-out.
constexpr std::uint64_t kOpenPartOfTimeout = 16;

std::uint64_t nanoseconds_of(std::chrono::milliseconds time) noexcept {
  return static_cast<std::uint64_t>(time.count()) * 1'000'000;
}

}  // namespace

Batcher::Batcher(ProducerCore& core, const AutoBatchOptions& options)
    : core_(core),
      max_bytes_(std::min(options.max_bytes, core.options_.max_body_bytes)),
      grown_bytes_(options.max_bytes < AutoBatchOptions().max_bytes
                       ? 0
                       : std::min(kBatchMaxBytes, core.options_.max_body_bytes)),
      linger_ns_(nanoseconds_of(options.linger)),
      requests_per_queue_(options.requests_per_queue),
      codec_(options.codec) {}

Result<void> Batcher::check(const AutoBatchOptions& options, const ProducerOptions& producer) {
  if (options.max_bytes == 0 || options.max_bytes > kBatchMaxBytes) {
    return make_error(Errc::kInvalidArgument,
                      "max_bytes of a batch must be 1 to " + std::to_string(kBatchMaxBytes));
  }
  if (options.linger.count() < 0 || options.linger >= producer.send_timeout) {
    return make_error(Errc::kInvalidArgument,
                      "linger must not be negative and must be shorter than send_timeout");
  }
  if (options.codec > BatchCodec::kZstd) {
    return make_error(Errc::kInvalidArgument, "codec must be kNone, kLz4 or kZstd");
  }
  if (options.requests_per_queue < 1 || options.requests_per_queue > 64) {
    return make_error(Errc::kInvalidArgument, "requests_per_queue must be 1 to 64");
  }
  return {};
}

std::uint64_t Batcher::turn_wait_ns(std::uint64_t timeout_ns) noexcept {
  constexpr std::chrono::milliseconds kLeast{50};  // a pause of a thread is no backlog
  return std::max(timeout_ns / kOpenPartOfTimeout, nanoseconds_of(kLeast));
}

/// While nothing can leave anyway, one larger batch saves the wait for a second commit.
bool Batcher::may_grow(const SendLine& line, const BatchKind& kind) const noexcept {
  return line.packs && line.slow && !line.refused_growth && !line.pipelined && grown_bytes_ > 0 &&
         kind.sys_flag == 0 && line.in_flight >= (kind.fixed_queue ? 1 : requests_per_queue_);
}

bool Batcher::has_grown(const AutoBatch& batch) const noexcept {
  return batch.size() > kBatchMaxMessages || batch.entries().size() > max_bytes_;
}

bool Batcher::fits(const BatchPart& part) const noexcept {
  return part.entry_bytes() <= max_bytes_ && part.properties.size() <= kBatchPropertiesMaxBytes;
}

template <class M, class Done>
bool Batcher::add(
    std::string_view topic, const M& message, Done& done, const SendOptions& how, SendForm form) {
  const ProducerOptions& options = core_.options_;
  if (how.select != nullptr || core_.has_selector_.load(std::memory_order_relaxed) ||
      (options.compression != Compression::kNone &&
       message.body.size() >= options.compress_from_bytes)) {
    return false;
  }
  const std::int64_t now_ms = core_.client_.now_ms();
  char id[kMessageIdChars];
  core_.client_.message_ids().next(now_ms, id);
  const BatchKind kind{
      .timeout_ns = nanoseconds_of(how.timeout.count() > 0 ? how.timeout : options.send_timeout),
      .form = form,
      .wait_store_ok = message.wait_store_ok,
      .fixed_queue = how.queue != nullptr || !how.sharding_key.empty()};

  std::unique_lock lock(mutex_);
  if (recent_ == nullptr || recent_->first != topic) {
    const auto found = topics_.find(topic);
    if (found == topics_.end()) {
      return false;
    }
    recent_ = &*found;
  }
  Topic& known = recent_->second;
  if (core_.stopped_.load() || must_wait_for_route(known) || known.publish.empty()) {
    return false;
  }
  if (std::exchange(seen_ms_, now_ms) != now_ms) {
    seen_ns_ = core_.client_.clock().mono_ns();
  }
  properties_.clear();
  put_properties(properties_, message, {id, sizeof id});
  put_property(properties_, proto::prop::kInstanceId, core_.names_.name());
  const BatchPart part{.id = {id, sizeof id},
                       .body = message.body,
                       .properties = properties_,
                       .flag = message.flag,
                       .counted_bytes = message.body.size()};
  if (!fits(part)) {
    return false;
  }
  SendLine* line = nullptr;
  SendLine* ended = nullptr;  // its turn is over, and its batch need not wait for the response
  if (how.queue != nullptr) {
    line = &line_of(known, how.queue->broker, how.queue->id);
  } else if (kind.fixed_queue) {
    line = &line_of_key(known, how.sharding_key);
  } else {
    SendLine* const before = known.current;
    line = &any_line(known, part.entry_bytes(), now_ms);
    if (known.current_bytes == part.entry_bytes() && linger_ns_ == 0 && before != nullptr &&
        before->in_flight > 0 && before->waiting.size() == 1 && may_overtake(*before)) {
      before->waiting.front().open = false;
      ended = before;
    }
  }
  if (append(*line, kind, part, std::move(done), now_ms, 0) || ended != nullptr) {
    advance_if_ready(*line, lock);
  }
  if (ended != nullptr) {
    advance(*ended);
  }
  return true;
}

template bool Batcher::add(
    std::string_view, const Message&, Producer::Callback&, const SendOptions&, SendForm);
template bool Batcher::add(
    std::string_view, const MessageRef&, Producer::RefCallback&, const SendOptions&, SendForm);

void Batcher::submit(SendOp* op) {
  op->turn = SendOp::Turn::kUnplaced;
  std::unique_lock lock(mutex_);
  Topic& topic = topic_of(op->topic);
  if (core_.stopped_.load() || !must_wait_for_route(topic)) {
    op->slot = topic.slot;
    lock.unlock();
    core_.launch(op);
    return;
  }
  push(topic.unrouted, op, kNever);
  advance_if_ready(topic.unrouted, lock);
}

bool Batcher::place(SendOp* op) {
  op->turn = SendOp::Turn::kNone;
  op->attempts = 1;  // as a selector plug-in is to see it
  const bool chosen = core_.choose_queue(*op);
  op->attempts = 0;
  if (!chosen) {
    return false;
  }
  const BatchPart part{.id = op->id,
                       .body = op->body,
                       .properties = op->properties,
                       .flag = op->header.flag,
                       .counted_bytes = op->counted_bytes};
  std::unique_lock lock(mutex_);
  if (core_.stopped_.load()) {
    lock.unlock();
    core_.complete(op, make_error(Errc::kCancelled, "the producer is closed"));
    return true;
  }
  SendLine& line = line_of(topic_of(op->topic), core_.broker_name(*op), op->header.queue_id);
  if (!op->batchable || !fits(part)) {
    SendLine* const unrouted = std::exchange(op->line, nullptr);
    op->turn = SendOp::Turn::kPlaced;
    op->fixed_broker = line.queue.broker;
    push(line, op, op->begin_ns + turn_wait_ns(op->deadline_ns - op->begin_ns));
    advance_if_ready(line, lock);
    if (unrouted != nullptr) {
      vacate(*unrouted);
    }
    return true;
  }
  std::uint8_t expected = SendOp::kActive;
  if (op->state.compare_exchange_strong(expected, SendOp::kDone)) {
    const BatchKind kind{
        .timeout_ns = op->deadline_ns - op->begin_ns,
        .sys_flag = op->header.sys_flag,
        .form = op->form,
        .wait_store_ok = proto::find_property(op->properties, proto::prop::kWait) != "false",
        .fixed_queue = op->fixed_queue || op->by_key};
    append(line, kind, part, std::move(op->done), op->header.born_ms, op->begin_ns);
  }
  lock.unlock();
  core_.release(op);
  advance(line);
  return true;
}

void Batcher::on_slot(const TopicSlotPtr& slot) {
  const std::scoped_lock lock(mutex_);
  Topic& topic = topic_of(slot->info->topic);
  topic.slot = slot;
  topic.publish.assign(slot->info->publish.size(), nullptr);
  topic.current = nullptr;
}

Batcher::Topic& Batcher::topic_of(std::string_view name) {
  const auto it = topics_.find(name);
  return it != topics_.end() ? it->second : topics_[std::string(name)];
}

SendLine& Batcher::line_of(Topic& topic, const std::string& broker, int queue_id) {
  const auto [it, made] = topic.lines.try_emplace({broker, queue_id});
  if (made) {
    it->second.queue = {topic.slot->info->topic, broker, queue_id};
  }
  return it->second;
}

SendLine& Batcher::line_at(Topic& topic, std::size_t index) {
  if (topic.publish[index] == nullptr) {
    const Queue queue = topic.slot->info->queue_at(index);
    topic.publish[index] = &line_of(topic, queue.broker, queue.id);
  }
  return *topic.publish[index];
}

SendLine& Batcher::line_of_key(Topic& topic, std::string_view key) {
  const TopicInfo& info = *topic.slot->info;
  const auto index = static_cast<std::size_t>(hash_queue(key, info.keyed.size()));
  if (info.keyed.size() == info.publish.size()) {
    return line_at(topic, index);
  }
  return line_of(topic, info.brokers[info.keyed[index].broker].name, info.keyed[index].id);
}

bool Batcher::must_wait_for_route(const Topic& topic) noexcept {
  return !topic.slot || topic.unrouted.in_flight > 0 || !topic.unrouted.waiting.empty();
}

/// The queues take turns by the millisecond or the full batch: few messages spread as they do
/// without batching, and many make large batches however many queues there are.
SendLine& Batcher::any_line(Topic& topic, std::size_t bytes, std::int64_t now_ms) {
  if (topic.current == nullptr || topic.current_ms != now_ms ||
      topic.current_bytes + bytes > max_bytes_) {
    TopicSlot& slot = *topic.slot;
    topic.current = &line_at(topic,
                             core_.faults_ ? core_.faults_->pick(*slot.info, slot.counter, seen_ns_)
                                           : pick_round_robin(*slot.info, slot.counter, {}));
    topic.current_ms = now_ms;
    topic.current_bytes = 0;
  }
  topic.current_bytes += bytes;
  return *topic.current;
}

bool Batcher::append(SendLine& line,
                     const BatchKind& kind,
                     const BatchPart& part,
                     SendDone&& done,
                     std::int64_t born_ms,
                     std::uint64_t begin_ns) {
  const std::uint64_t linger_ns = std::min(linger_ns_, kind.timeout_ns / 2);
  SendLine::Waiting* last = line.waiting.empty() ? nullptr : &line.waiting.back();
  const bool grows = may_grow(line, kind);
  const std::size_t max_messages = grows ? kGrownMaxMessages : kBatchMaxMessages;
  const bool full =
      last != nullptr && last->batch &&
      (last->batch->size() >= max_messages ||
       last->batch->entries().size() + part.entry_bytes() > (grows ? grown_bytes_ : max_bytes_));
  const bool begins = last == nullptr || !last->open || full || last->batch->kind != kind ||
                      (begin_ns == 0 ? seen_ns_ : begin_ns) >
                          last->batch->begin_ns + linger_ns + kind.timeout_ns / kOpenPartOfTimeout;
  if (begins) {
    begin_ns = begin_ns == 0 ? core_.client_.clock().mono_ns() : begin_ns;
    auto batch = pool_->take();
    batch->kind = kind;
    batch->born_ms = born_ms;
    batch->begin_ns = begin_ns;
    // A long line of small batches must not hold the room of large ones.
    if (last == nullptr) {
      batch->reserve(line.last_count, line.last_bytes);
    } else if (full) {
      batch->reserve(last->batch->size(), last->batch->entries().size());
    }
    line.waiting.push_back({.batch = std::move(batch),
                            .due_ns = linger_ns == 0 ? 0 : begin_ns + linger_ns,
                            .late_ns = begin_ns + linger_ns + turn_wait_ns(kind.timeout_ns),
                            .deadline_ns = begin_ns + kind.timeout_ns,
                            .open = true});
    last = &line.waiting.back();
    wake_at(linger_ns == 0 ? std::min(last->late_ns, last->deadline_ns) : last->due_ns);
  }
  last->batch->add(part, std::move(done));
  last->open = last->batch->size() < max_messages;
  core_.in_flight_.fetch_add(1, std::memory_order_acq_rel);
  core_.bytes_in_flight_.fetch_add(part.counted_bytes, std::memory_order_relaxed);
  return begins || !last->open;  // else only time can make it so, and the timer is set
}

void Batcher::push(SendLine& line, SendOp* op, std::uint64_t late_ns) {
  line.waiting.push_back({.op = op, .late_ns = late_ns, .deadline_ns = op->deadline_ns});
  wake_at(std::min(late_ns, op->deadline_ns));
}

}  // namespace tenon::sdk::detail

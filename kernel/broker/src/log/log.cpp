#include "log/log.h"

#include "log/split_batch.h"
#include "tables/topics.h"

#include "tenon/base/check.h"
#include "tenon/base/log.h"
#include "tenon/host/call.h"
#include "tenon/host/thread_tag.h"
#include "tenon/proto/properties.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

constexpr const char* kStorageInterface = "tenon.storage/1";
/// An append that seems to last longer than this started before a clock change (store §10.2).
constexpr std::int64_t kBusyAbsurdMs = 10'000'000;
constexpr std::uint32_t kFlushTimeoutMs = 60'000;

void set_all(std::span<tenon_append_result> results, tenon_status status) noexcept {
  for (tenon_append_result& r : results) {
    r = {};
    r.status = status;
  }
}

}  // namespace

host::InstanceOptions instance_options(const BrokerConfig& config,
                                       const Clock& clock,
                                       std::string name,
                                       const PluginSlot& slot) {
  host::InstanceOptions options;
  options.name = std::move(name);
  options.options = slot.options;
  options.store_root = config.store_root;
  options.private_dir = config.store_root / "plugins" / slot.plugin;
  options.temp_dir = config.store_root / "tmp";
  options.clock = &clock;
  options.cluster = config.cluster;
  return options;
}

Log::Log(const BrokerConfig& config,
         const Clock& clock,
         const DelayLevels& levels,
         std::function<void(std::string_view)> on_fault)
    : config_(config),
      clock_(clock),
      levels_(levels),
      on_fault_(std::move(on_fault)) {}

Log::~Log() {
  close();
  feature_wrappers_.clear();
  while (!wrappers_.empty()) {
    wrappers_.pop_back();
  }
}

Result<std::unique_ptr<Log>> Log::create(const BrokerConfig& config,
                                         host::PluginRegistry& registry,
                                         const PluginSlot& slot,
                                         const Clock& clock,
                                         const DelayLevels& levels,
                                         std::function<void(std::string_view)> on_fault,
                                         IndexBitsSource* index_bits) {
  std::unique_ptr<Log> log(new Log(config, clock, levels, std::move(on_fault)));
  log->index_bits_ = index_bits;
  host::InstanceOptions options = instance_options(config, clock, "storage", slot);
  options.storage_events = log.get();
  options.in_place = true;
  TENON_TRY(auto instance, registry.create(slot.plugin, options));
  log->instance_ = std::move(instance);
  TENON_TRY(log->instance_->init());
  TENON_TRY(auto storage, log->instance_->interface<tenon_storage>(kStorageInterface));
  log->storage_ = storage;
  log->read_from(log->storage_.table, storage.self);
  return log;
}

Result<> Log::wrap(host::PluginRegistry& registry, std::span<const PluginSlot> slots) {
  host::StorageChain& chain = chain_.emplace(storage_);
  for (auto slot = slots.rbegin(); slot != slots.rend(); ++slot) {
    host::InstanceOptions options = instance_options(config_, clock_, "storage_wrapper", *slot);
    options.storage_events = this;
    options.in_place = true;
    TENON_TRY(auto wrapper, registry.create(slot->plugin, options));
    TENON_TRY(wrapper->init());
    TENON_TRY(chain.wrap(*wrappers_.emplace_back(std::move(wrapper))));
    if (chain.outermost_is_feature()) {
      feature_wrappers_.push_back(wrappers_.back());
    }
  }
  storage_ = chain.for_reader(host::ReadScope::Parks::kKernel);
  for_plugins_ = &chain.for_reader(host::ReadScope::Parks::kFeature);
  const tenon_storage_info unwrapped = info_;
  read_from(storage_.table, storage_.self);
  info_ = info_.size == 0 ? unwrapped : info_;
  return ok();
}

Result<> Log::recover() {
  TENON_CHECK(!active_, "the log is recovered before it is activated");
  tenon_recover_opts options{};
  options.size = sizeof options;
  if (replication_->judge_frame != nullptr) {
    options.ctx = replication_.self;
    options.judge_frame = replication_->judge_frame;
  }
  if (replicated_) {
    set_storage_role(TENON_ROLE_REPLICA);
    set_deletions_told(0, 0);
  }
  tenon_recover_result& result = recovered_;
  result.size = sizeof result;
  host::ErrorBuffer error;
  const tenon_status status = storage_->recover(storage_.self, &options, &result, error.raw());
  if (status < 0) {
    return error.make_error(status, "recover the store in " + config_.store_root.string());
  }
  log_info("broker",
           "store recovered root={} after_crash={} end={} queues={}",
           config_.store_root.string(),
           result.was_abnormal != 0,
           result.end,
           result.queues);
  return ok();
}

void Log::show_end_in(std::shared_ptr<std::uint64_t> witness) {
  const std::scoped_lock appending(append_mutex_);
  const tenon_log_bounds bounds = log_bounds();
  const std::scoped_lock lock(witness_mutex_);
  witness_ = std::move(witness);
  if (witness_ != nullptr) {
    *witness_ = flushes_synchronously() ? bounds.durable : bounds.frame_end;
  }
}

void Log::show_end(std::uint64_t end) noexcept {
  const std::scoped_lock lock(witness_mutex_);
  if (witness_ != nullptr) {
    *witness_ = end;
  }
}

void Log::add(ArrivalListener& listener) {
  TENON_CHECK(!active_, "the storage's thread reads the listeners without a lock");
  arrival_listeners_.push_back(&listener);
}

Result<> Log::activate() {
  TENON_CHECK(recovered_.size != 0 && !active_, "the log is activated once, after its recovery");
  TENON_TRY(instance_->activate());
  active_ = true;
  for (const auto& wrapper : wrappers_) {
    TENON_TRY(wrapper->activate());
  }
  if (replicated_) {
    const host::ControlScope control;
    host::ErrorBuffer error;
    if (const tenon_status status =
            replication_->recovered(replication_.self, &recovered_, error.raw());
        status < 0) {
      return error.make_error(status, "recover the replication");
    }
  }
  return ok();
}

void Log::close() {
  loads_.close();
  failed_.store(true);
  close_gate();
  if (std::exchange(active_, false)) {
    std::for_each(wrappers_.rbegin(), wrappers_.rend(), [](auto& one) { one->deactivate(); });
    instance_->deactivate();
  }
  expire_waits(kNoDeadline);
}

tenon_status Log::refusal(Gate needed) const noexcept {
  if (failed_.load(std::memory_order_acquire)) {
    return TENON_CLOSED;
  }
  if (gate_.load(std::memory_order_relaxed) < needed) {
    return TENON_NOT_LEADER;
  }
  if (paused_) {
    return TENON_BUSY;
  }
  // Nothing else bounds the uncommitted tail.
  const tenon_status ready =
      commits() ? replication_->ready(replication_.self, log_bounds().end) : tenon_status{TENON_OK};
  if (ready >= 0) {
    return reserve_.is_full() ? TENON_FULL : TENON_OK;
  }
  return ready == TENON_NOT_LEADER || ready == TENON_FULL ? ready : tenon_status{TENON_BUSY};
}

bool Log::is_at_head(std::span<const tenon_origin> origins) const noexcept {
  const std::uint64_t head_end = log_bounds().min_phys + 2 * info_.segment_bytes;
  return std::ranges::any_of(origins, [&](const auto& origin) { return origin.phys < head_end; });
}

void Log::append(std::span<tenon_record> records,
                 std::span<tenon_append_result> results,
                 Tenure tenure,
                 std::span<const tenon_origin> origins) noexcept {
  std::unique_lock lock(append_mutex_);
  while (paused_) {
    resumed_.wait(lock);
  }
  if (const tenon_status refused = refusal(Gate::kBroker); refused < 0 && refused != TENON_FULL) {
    set_all(results, refused);
    return;
  }
  if (tenure != this->tenure()) {
    set_all(results, TENON_NOT_LEADER);
    return;
  }
  // Trap: all or none. A commit's op record must not be stored without its message.
  if (reserve_.is_full() && !reserve_.admits_own(records, log_bounds().end, is_at_head(origins))) {
    set_all(results, TENON_FULL);
    return;
  }
  if ((storage_->caps & TENON_STORAGE_AT_OFFSET) == 0 &&
      std::ranges::any_of(records, [](const tenon_record& record) {
        return (record.flags & TENON_RECORD_AT_OFFSET) != 0;
      })) {
    set_all(results, TENON_UNSUPPORTED);  // the storage would choose offsets of its own
    return;
  }
  const auto bars = [this](const tenon_origin& origin) {
    return is_held(host::text(origin.topic)) || origin.phys < deleted_at(host::text(origin.topic));
  };
  if (std::ranges::none_of(origins, bars)) {
    append_locked(records, results, nullptr);
    return;
  }
  for (std::size_t i = 0; i < records.size(); ++i) {
    const auto bar = std::ranges::find_if(
        origins, [&](const tenon_origin& origin) { return origin.record == i && bars(origin); });
    if (bar == origins.end()) {
      append_locked(records.subspan(i, 1), results.subspan(i, 1), nullptr);
    } else {
      set_all(results.subspan(i, 1),
              is_held(host::text(bar->topic)) ? TENON_NOT_READY : TENON_NOT_FOUND);
    }
  }
}

tenon_append_result Log::put(const proto::MessageRecord& m, tenon_queue queue) noexcept {
  tenon_record r = record::to_record(m.topic, queue, m);
  tenon_append_result result{};
  append({&r, 1}, {&result, 1}, tenure());
  return result;
}

bool Log::try_append(std::span<tenon_record> records,
                     std::span<tenon_append_result> results,
                     std::chrono::microseconds patience,
                     Admission* admission) noexcept {
  std::unique_lock lock(append_mutex_, std::try_to_lock);
  if (!lock && patience.count() > 0) {
#ifdef __SANITIZE_THREAD__
    // ThreadSanitizer of g++ 12 does not see pthread_mutex_clocklock, which a steady clock leads to.
    (void)lock.try_lock_until(std::chrono::system_clock::now() + patience);
#else
    (void)lock.try_lock_for(patience);
#endif
  }
  if (!lock) {
    return false;
  }
  const tenon_status refused = refusal(Gate::kOpen);
  if (refused == TENON_BUSY ||
      (!held_topics_.empty() &&
       std::ranges::any_of(records, [this](const auto& r) { return names_held_lmq(r); }))) {
    return false;
  }
  if (refused == TENON_FULL) {
    append_locked(records, results, admission, &reserve_);
  } else if (refused < 0) {
    set_all(results, refused);
  } else {
    reserve_.refill();
    append_locked(records, results, admission);
  }
  return true;
}

bool Log::stops_producers() const noexcept {
  return reserve_.is_full() ||
         (commits() && replication_->ready(replication_.self, log_bounds().end) == TENON_FULL);
}

tenon_status Log::retention(const tenon_retention* policy,
                            tenon_retention_result* result,
                            tenon_error* error) const noexcept {
  const tenon_status status = call(storage_->retention, policy, result, error);
  if (status >= 0) {
    reserve_.review(*result, config_.retention.disk_full_pct, log_bounds().end);
  }
  return status;
}

bool Log::names_held_lmq(const tenon_record& record) const noexcept {
  std::string_view names = held_topics_.empty()
                               ? ""
                               : proto::find_property(record::text_of(record.properties),
                                                      proto::prop::kInnerMultiDispatch)
                                     .value_or("");
  for (std::string_view name; !names.empty();
       names.remove_prefix(std::min(name.size() + 1, names.size()))) {
    if (name = names.substr(0, names.find(',')); held_topics_.contains(name)) {
      return true;
    }
  }
  return false;
}

void Log::append_locked(std::span<tenon_record> records,
                        std::span<tenon_append_result> results,
                        Admission* admission,
                        Reserve* reserve) noexcept {
  const host::ThreadTag appending(TENON_AT_APPEND);
  TENON_CHECK(!paused_, "nothing is appended while the gate is paused");
  TENON_CHECK(results.size() == records.size(),
              "{} results for {} records",
              results.size(),
              records.size());
  if (held_topics_.empty() && admission == nullptr && reserve == nullptr) {
    store(records, results);
  } else {
    for (std::size_t i = 0; i < records.size(); ++i) {
      if (held_topics_.contains(host::text(records[i].topic)) || names_held_lmq(records[i])) {
        set_all(results.subspan(i, 1), TENON_NOT_READY);
      } else if (reserve != nullptr && !reserve->admits(records[i])) {
        set_all(results.subspan(i, 1), TENON_FULL);
      } else if (admission == nullptr || admission->admit(i, results[i])) {
        if ((records[i].flags & kSplitBatch) != 0) {
          results[i] =
              store_split_batch(records[i], [this](auto runs, auto out) { store(runs, out); });
        } else {
          store(records.subspan(i, 1), results.subspan(i, 1));
        }
        if (admission != nullptr && results[i].status >= 0) {
          admission->appended(i, results[i]);
        }
        if (reserve != nullptr) {
          reserve->take(records[i], results[i].bytes);
        }
      }
    }
  }
  if (replicated_) {
    tenon_progress p{};
    p.size = sizeof p;
    p.changed = TENON_CHANGED_END;
    p.end = log_bounds().end;
    const host::Call notifying(replication_.meter, "notify");
    replication_->notify(replication_.self, &p);
  }
}

void Log::store(std::span<tenon_record> records, std::span<tenon_append_result> results) noexcept {
  set_all(results, TENON_CLOSED);
  // One clock read per batch, under the lock, so that store times do not go back along the log.
  const std::int64_t own_ms = clock_.wall_ms();
  append_since_ms_.store(own_ms, std::memory_order_relaxed);
  // Of two clocks the later one is safe: by it, a message neither expires nor comes due early.
  const std::int64_t now_ms = std::max(own_ms, doubts().group_ms(own_ms));
  for (tenon_record& record : records) {
    record.store_ms = now_ms;
    if (host::text(record.topic) == kScheduleTopic) {
      // Trap: the index of the schedule topic carries the delivery time (store §18).
      record.tags_code = levels_.deliver_ms(static_cast<std::int32_t>(record.queue_id) + 1, now_ms);
    }
  }
  const host::Call appending(storage_.meter, "append");
  const tenon_status status = storage_->append(storage_.self,
                                               records.data(),
                                               sizeof(tenon_record),
                                               records.size(),
                                               results.data(),
                                               sizeof(tenon_append_result),
                                               nullptr);
  append_since_ms_.store(0, std::memory_order_relaxed);
  if (!flushes_synchronously()) {
    show_end(log_bounds().frame_end);
  }
  if (appending.result(status) < 0) {
    for (tenon_append_result& r : results) {
      r.status = status;
    }
  }
}

bool Log::page_cache_busy() const noexcept {
  const std::int64_t since = append_since_ms_.load(std::memory_order_relaxed);
  if (since == 0) {
    return false;
  }
  const std::int64_t held = clock_.wall_ms() - since;
  return held > config_.page_cache_busy_ms && held < kBusyAbsurdMs;
}

void Log::request_flush(std::uint64_t upto) const noexcept {
  if (storage_->request_flush != nullptr) {
    storage_->request_flush(storage_.self, upto);
  }
}

void Log::hold_topic(const std::string& topic, bool held) {
  const std::scoped_lock lock(append_mutex_);
  if (held) {
    held_topics_.insert(topic);
    return;
  }
  const auto it = held_topics_.find(topic);
  TENON_CHECK(it != held_topics_.end(), "topic {} is released but was not held", topic);
  held_topics_.erase(it);
}

Result<bool> Log::drop_topic(std::string_view topic, std::uint64_t phys) {
  host::ErrorBuffer error;
  const tenon_status status = call(storage_->drop_topic, host::abi_str(topic), phys, error.raw());
  // A name that the storage cannot hold, like the retry topic of a long group, has no messages.
  if (status < 0 && status != TENON_INVALID) {
    return error.make_error(status, "delete the messages of topic " + std::string(topic));
  }
  return status != TENON_UNCHANGED;
}

Result<> Log::repair(std::uint64_t phys, std::string_view copy) {
  host::ErrorBuffer error;
  const tenon_bytes bytes{reinterpret_cast<const std::uint8_t*>(copy.data()), copy.size()};
  const tenon_status status = call(storage_->repair, phys, bytes, error.raw());
  return status < 0 ? Result<>(error.make_error(status)) : ok();
}

Result<> Log::seed_queue(std::string_view topic, std::uint32_t queue_id, std::int64_t next) {
  host::ErrorBuffer error;
  const tenon_status status =
      call(storage_->seed_queue, host::abi_str(topic), queue_id, next, error.raw());
  return status < 0
             ? Result<>(error.make_error(status, "seed a queue of topic " + std::string(topic)))
             : ok();
}

Result<> Log::flush() {
  host::ErrorBuffer error;
  const tenon_status status =
      call(storage_->flush_now, log_bounds().end, kFlushTimeoutMs, error.raw());
  return status < 0 ? Result<>(error.make_error(status, "flush the store")) : ok();
}

void Log::progress(const tenon_progress& p) noexcept {
  if ((p.changed & TENON_CHANGED_DURABLE) == 0) {
    return;
  }
  if (flushes_synchronously()) {
    show_end(p.durable);
  }
  if (replicated_) {
    const host::Call notifying(replication_.meter, "notify");
    replication_->notify(replication_.self, &p);
  }
  for_disk_.moved(p.durable);
}

void Log::arrivals(const tenon_arrival* first, std::size_t stride, std::size_t n) noexcept {
  const std::size_t step = stride == sizeof(tenon_arrival) ? n : 1;
  for (std::size_t i = 0; i < n; i += step) {
    for (ArrivalListener* listener : arrival_listeners_) {
      listener->arrived({TENON_AT(tenon_arrival, first, stride, i), step});
    }
  }
}

bool Log::takes_whole_batches(std::string_view topic) const noexcept {
  return std::ranges::all_of(arrival_listeners_, [topic](const ArrivalListener* listener) {
    return listener->takes_whole_batches(topic);
  });
}

void Log::index_bits(const tenon_arrival* first,
                     std::size_t stride,
                     std::size_t n,
                     std::uint8_t* bits,
                     std::size_t bits_stride) noexcept {
  if (index_bits_ == nullptr) {  // all bits set means "look at the message"
    std::fill_n(bits, n * bits_stride, std::uint8_t{0xff});
    return;
  }
  const auto* at = reinterpret_cast<const std::byte*>(first);
  for (std::size_t i = 0; i < n; ++i, at += stride) {
    index_bits_->fill_bits(
        *reinterpret_cast<const tenon_arrival*>(at), bits + i * bits_stride, bits_stride);
  }
}

tenon_status Log::deliver_time(std::uint32_t level,
                               std::int64_t store_ms,
                               std::int64_t& out) noexcept {
  out = levels_.deliver_ms(levels_.clamp(static_cast<std::int32_t>(level)), store_ms);
  return 0;
}

void Log::fault(tenon_status why, std::string_view what) noexcept {
  log_error(
      "broker", "storage failed, nothing is accepted any more status={} reason=\"{}\"", why, what);
  fail(what);
}

void Log::fail(std::string_view what) noexcept {
  failed_.store(true);
  gate_.store(Gate::kClosed, std::memory_order_release);
  if (on_fault_) {
    on_fault_(what);
  }
}

}  // namespace tenon::broker

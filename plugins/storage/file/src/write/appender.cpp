#include "write/appender.h"

#include "tenon/base/endian.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/properties.h"
#include "tenon/store/light_queues.h"
#include "tenon/store_format/torn.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::store_file {

namespace {
constexpr std::uint32_t kBatchFlags = std::uint32_t{TENON_RECORD_BATCH} | TENON_RECORD_INNER_BATCH;

/// A failure of the whole store ends the batch; anything else concerns one record.
bool is_store_wide(tenon_status s) noexcept {
  return s == TENON_FULL || s == TENON_IO || s == TENON_CLOSED || s == TENON_NOMEM ||
         s == TENON_BUSY;
}

tenon_record counting_zeros(tenon_record r, std::string& text) {
  text = store_format::with_zeros_counted(as_text(std::as_bytes(plugin::bytes(r.properties))));
  r.properties = {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
  return r;
}
}  // namespace

ConsumeQueue* Appender::queue_of(const tenon_record& r, tenon_queue& handle, tenon_status& status) {
  ConsumeQueue* queue = nullptr;
  if (r.queue != 0) {
    handle = r.queue;
    queue = queues_.at(handle, status);
    if (queue != nullptr &&
        (queue->id() != r.queue_id || queue->topic() != plugin::text(r.topic))) {
      status = TENON_INVALID;  // the log would say something else than the queue
    }
  } else {
    queue = queues_.find_or_create(plugin::text(r.topic), r.queue_id, handle);
    status = queue == nullptr ? TENON_FULL : TENON_OK;
  }
  return status < 0 ? nullptr : queue;
}

tenon_status Appender::append_one(const tenon_record& r, Batch& batch, tenon_append_result& out) {
  const char* why = "";
  tenon_status status =
      store::check_limits(r, &why, r.queue != 0 && store::has_queue_entry(r.sys_flag));
  if (status < 0) {
    return plugin::fail(batch.err, status, why);
  }
  tenon_queue handle = 0;
  ConsumeQueue* queue = store::has_queue_entry(r.sys_flag) ? queue_of(r, handle, status) : nullptr;
  if (status < 0) {
    return plugin::fail(batch.err,
                        status,
                        status == TENON_FULL    ? too_many_queues().detail
                        : status == TENON_STALE ? "the topic was deleted"
                                                : "the queue handle does not fit the record");
  }
  // It would take one offset; a rebuild would believe what the producer wrote into INNER_NUM.
  if ((r.sys_flag & proto::sys_flag::kInnerBatch) != 0 && queue != nullptr &&
      (queue->type() == QueueType::kBatch || (r.sys_flag & proto::sys_flag::kNeedUnwrap) != 0))
      [[unlikely]] {
    return plugin::fail(batch.err, TENON_INVALID, "a queue takes no ready-made inner batch");
  }
  if ((r.flags & (kBatchFlags | TENON_RECORD_AT_OFFSET)) != 0) {
    return (r.flags & TENON_RECORD_AT_OFFSET) != 0 ? append_at_offset(r, queue, batch, out)
                                                   : append_batch(r, queue, handle, batch, out);
  }
  // Every node believes the offsets in LMQs that a record names, so a producer's own must go.
  if (options_.multi_dispatch ||
      as_text(std::as_bytes(plugin::bytes(r.properties))).find("QUEUE_OFFSET") !=
          std::string_view::npos) [[unlikely]] {
    const auto entered = with_light_offsets(r);
    return entered ? append_encoded(*entered, queue, handle, batch, out)
                   : plugin::fail(batch.err, TENON_LIMIT, store::kLightRefused);
  }
  return append_encoded(r, queue, handle, batch, out);
}

/// Only the counter decides on a gap, not what has expired here: every node must be able to follow it.
tenon_status Appender::append_at_offset(tenon_record r,
                                        ConsumeQueue* queue,
                                        Batch& batch,
                                        tenon_append_result& out) {
  if (queue == nullptr || r.inner_phys == nullptr || (r.flags & kBatchFlags) != 0 ||
      std::cmp_greater(*r.inner_phys, store_format::kQueueOffsetMax)) {
    return plugin::fail(batch.err, TENON_INVALID, "no record can have this queue offset");
  }
  const std::int64_t next = queue->next();
  const std::int64_t gap = static_cast<std::int64_t>(*r.inner_phys) - next;
  if (gap < 0 || (gap > 0 && (r.flags & TENON_RECORD_AFTER_GAP) == 0)) {
    return plugin::fail(batch.err, TENON_CONFLICT, "the queue goes on at another offset");
  }
  if (next > 0 && gap > queue->widest_gap()) {
    return plugin::fail(batch.err, TENON_LIMIT, "the gap is wider than ten queue files");
  }
  struct Undo {  // also when there is no memory
    ConsumeQueue* queue;
    std::int64_t next;
    ~Undo() {
      if (queue != nullptr) {
        queue->set_next(next);
      }
    }
  } undo{queue, next};
  queue->advance(gap);
  batch.in_line = batch.in_line && gap == 0;  // it is dispatched as on a replica
  r.flags &= ~std::uint32_t{TENON_RECORD_AT_OFFSET};
  const tenon_status status = append_one(r, batch, out);
  undo.queue = status < 0 ? queue : nullptr;
  return status;
}

tenon_status Appender::append_failed(const Error& error, tenon_error* err) {
  TENON_CHECK(log_.frame_end() <= log_.end(), "a failed append has left frames beyond the log");
  if (log_.has_debris()) {
    status_.fail(error);
  }
  return store::report(err, error);
}

/// @return where readers find it
Result<std::uint8_t*> Appender::write_record(const tenon_record& r,
                                             std::int64_t queue_offset,
                                             Batch& batch,
                                             tenon_append_result& out) {
  const std::size_t bytes = store::encoded_bytes(r);
  store::Stamp stamp{.queue_offset = queue_offset, .store_ms = batch.store_ms_of(r)};
  auto stored = log_.append(bytes, [&](std::uint8_t* to, std::uint64_t phys) {
    stamp.phys = phys;
    store::encode(r, bytes, stamp, to);
  });
  if (stored) {
    out = stamp.result(bytes);
    ++batch.records;
  }
  return stored;
}

/// A record by itself. @param queue  null: it has no entry
tenon_status Appender::append_encoded(const tenon_record& r,
                                      ConsumeQueue* queue,
                                      tenon_queue handle,
                                      Batch& batch,
                                      tenon_append_result& out) {
  const auto stored = write_record(r, queue != nullptr ? queue->next() : 0, batch, out);
  if (!stored) [[unlikely]] {
    return append_failed(stored.error(), batch.err);
  }
  if (queue != nullptr) {
    queue->advance(1);
    const Unit unit{out.phys, out.bytes, r.tags_code};
    const tenon_bytes properties{stored.value() + out.bytes - r.properties.len, r.properties.len};
    if (batch.in_line) {
      assume_dispatch_role();
      batch.in_line = dispatcher_.dispatch_one(
          *queue, handle, {unit, out.queue_offset, 1, out.store_ms}, properties);
    }
    if (options_.multi_dispatch) [[unlikely]] {
      advance_light_targets();
      batch.in_line = batch.in_line && dispatch_light_targets(unit, out.store_ms, properties);
    }
  }
  if (batch.in_line) {
    batch.dispatched = out.phys + out.bytes;
  }
  return TENON_OK;
}

tenon_status Appender::append(const tenon_record* recs,
                              std::size_t stride,
                              std::size_t n,
                              tenon_append_result* out,
                              std::size_t out_stride,
                              tenon_error* err) {
  Batch batch;
  batch.err = err;
  batch.now_ms = host_.wall_ms();
  tenon_status whole = status_.is_active() ? status_.failure() : TENON_CLOSED;
  const bool deletes = n == 1 && (recs->flags & TENON_RECORD_DELETIONS) != 0;
  if (whole != TENON_OK) [[unlikely]] {
    plugin::fail(err,
                 whole,
                 whole == TENON_CLOSED ? "the store is closed"
                                       : "the store has failed earlier, see the log");
  }
  if (whole == TENON_OK && log_.frame_end() != log_.end()) [[unlikely]] {
    whole = plugin::fail(err, TENON_CONFLICT, "the log ends in a part of a replicated record");
  }
  expect_sync_if(n > 0 && (recs->flags & TENON_RECORD_WANT_DURABLE) != 0);
  const QueueTable::Visit visit(queues_);
  append_since_ms_.store(batch.now_ms, std::memory_order_relaxed);
  if (whole == TENON_OK && !options_.sync_flush && !deletes &&
      dispatcher_.begin_in_line(log_.end())) {
    batch.dispatched = dispatcher_.dispatched();
    batch.in_line = true;
  }
  struct Leave {  // also when a new queue finds no memory
    Appender& appender;
    bool has_role;
    ~Leave() TENON_UNCHECKED {
      appender.append_since_ms_.store(0, std::memory_order_relaxed);
      if (has_role) {
        appender.dispatcher_.role().give();
      }
    }
  } leave{*this, batch.in_line};
  constexpr std::size_t kRunMinRecords = 4;
  bool tries_runs = true;  // after a failure each record gets its own result
  for (std::size_t i = 0; i < n; ++i) {
    const tenon_record& r = *TENON_AT(tenon_record, recs, stride, i);
    const bool may_run = tries_runs && whole == TENON_OK && n - i >= kRunMinRecords;
    if (const std::size_t bytes = may_run ? collect_run(&r, stride, n - i) : 0; bytes > 0) {
      const Result<> stored = append_run(bytes, batch);
      if (stored) {
        for (std::size_t k = 0; k < run_.size(); ++k) {
          *TENON_AT_MUT(tenon_append_result, out, out_stride, i + k) =
              run_[k].stamp.result(run_[k].bytes);
        }
        log_.set_newest_ms(run_.back().stamp.store_ms);
        i += run_.size() - 1;
        continue;
      }
      tries_runs = false;
      whole = log_.has_debris() ? append_failed(stored.error(), err) : whole;
    }
    tenon_append_result result{};
    result.status = whole != TENON_OK ? whole
                    : store_format::looks_torn(as_text(std::as_bytes(plugin::bytes(r.properties))))
                        ? append_one(counting_zeros(r, counted_text_), batch, result)
                        : append_one(r, batch, result);
    if (whole == TENON_OK && result.status < 0 && is_store_wide(result.status)) {
      whole = result.status;
    }
    if (result.status >= 0) {
      log_.set_newest_ms(result.store_ms);
    }
    *TENON_AT_MUT(tenon_append_result, out, out_stride, i) = result;
  }
  if (whole == TENON_FULL) {
    append_full_.store(true, std::memory_order_relaxed);
  } else if (batch.records > 0) {
    append_full_.store(false, std::memory_order_relaxed);
  }
  if (leave.has_role) {
    dispatcher_.flush_arrivals(batch.dispatched);
    dispatcher_.role().give();
    leave.has_role = false;
  }
  if (batch.records > 0) {
    finish_append(batch);
  }
  return TENON_OK;
}

/// A replication that sets a visible limit syncs every record too.
void Appender::expect_sync_if(bool wants_durable) noexcept {
  if (wants_durable || options_.sync_flush || dispatcher_.visible_limit() != TENON_NO_LIMIT) {
    log_.expect_sync();
    flusher_.delay().expect_sends_to_wait();
  }
}

void Appender::finish_append(Batch& batch) {
  appended_records_.fetch_add(batch.records, std::memory_order_relaxed);
  // Under a visible limit mostly nothing can be dispatched yet; who moves it wakes the follower.
  if (!batch.in_line && dispatcher_.dispatched() < dispatcher_.dispatch_limit()) {
    dispatcher_.wake();
  }
  if (options_.sync_flush) {
    flusher_.request_flush(log_.end());  // readers wait for it, whether the sender does or not
  }
  helper_.wake_if_due();
  std::uint32_t changed = TENON_CHANGED_END;
  if (batch.in_line) {
    changed |= TENON_CHANGED_DISPATCHED;
  }
  dispatcher_.publish(changed);
}

tenon_status Appender::append_raw(std::uint64_t phys,
                                  const tenon_bytes* pieces,
                                  std::size_t n,
                                  tenon_error* err) {
  const tenon_status failed = status_.failure();
  if (!status_.is_active() || failed != TENON_OK) {
    return plugin::fail(err, failed != TENON_OK ? failed : TENON_CLOSED, "the store is closed");
  }
  if (phys != log_.end()) {
    return plugin::fail(
        err,
        TENON_CONFLICT,
        fmt::format(
            "bytes of position {} do not continue the log, which ends at {}", phys, log_.end()));
  }
  // Who sets a visible limit has promised the bytes to others already, and looks at the health before.
  if (phys >= copy_limit_.load(std::memory_order_relaxed) &&
      dispatcher_.visible_limit() == TENON_NO_LIMIT) {
    return plugin::fail(
        err, TENON_FULL, "the disk is full, and its last room is kept for a failover; add space");
  }
  expect_sync_if(false);
  log_.set_raw_end(TENON_NO_LIMIT);  // the follower may see the bytes before this call goes on
  append_since_ms_.store(host_.wall_ms(), std::memory_order_relaxed);
  const auto copied = log_.append_raw({pieces, n});
  append_since_ms_.store(0, std::memory_order_relaxed);
  TENON_CHECK(copied || log_.end() == phys, "a failed copy has moved the log's end from {}", phys);
  log_.set_raw_end(log_.end());
  append_full_.store(!copied && copied.error().code == Errc::kFull, std::memory_order_relaxed);
  if (!copied) {
    return append_failed(copied.error(), err);
  }
  log_.set_newest_ms(host_.wall_ms());
  if (dispatcher_.pump() == Dispatcher::Pumped::kRoleTaken) {
    dispatcher_.wake();
  }
  if (dispatcher_.shows_only_synced()) {
    flusher_.request_flush(log_.end());
  }
  helper_.wake_if_due();
  dispatcher_.publish(TENON_CHANGED_END);
  return TENON_OK;
}

}  // namespace tenon::store_file

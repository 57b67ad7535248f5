// Writes records into the log and gives them their offsets. While nothing is behind, it takes the dispatch
// role and has their queue entries written in line.
#pragma once

#include "index/key_handover.h"
#include "write/batch_notes.h"
#include "write/dispatcher.h"
#include "write/flusher.h"
#include "write/helper.h"
#include "write/parts.h"

#include "tenon/store/record.h"

#include <atomic>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::store_file {

/// Thread: append() and append_raw() belong to the append sequence, which the host keeps; the rest any.
class Appender {
 public:
  Appender(const Parts& parts,
           KeyHandover& keys,
           Dispatcher& dispatcher,
           Flusher& flusher,
           Helper& helper)
      : host_(parts.host),
        options_(parts.options),
        status_(parts.status),
        log_(parts.log),
        queues_(parts.queues),
        keys_(keys),
        dispatcher_(dispatcher),
        flusher_(flusher),
        helper_(helper) {}

  // Contracts in tenon/abi/storage.h. append() has the dispatch role or not, as a flag says.
  tenon_status append(const tenon_record* recs,
                      std::size_t stride,
                      std::size_t n,
                      tenon_append_result* out,
                      std::size_t out_stride,
                      tenon_error* err) TENON_UNCHECKED;
  tenon_status append_raw(std::uint64_t phys,
                          const tenon_bytes* pieces,
                          std::size_t n,
                          tenon_error* err);
  static void survey_batch(tenon_record* batch, void* notes, std::size_t notes_bytes);

  /// While the disk is above its limit, append_raw() takes nothing from this position on; else it is
  /// TENON_NO_LIMIT.
  void set_copy_limit(std::uint64_t phys) noexcept { copy_limit_.store(phys); }
  /// The disk is above its limit, or the last append found no space.
  bool is_full() const noexcept {
    return copy_limit_.load() != TENON_NO_LIMIT || append_full_.load();
  }
  void expect_room() noexcept { append_full_.store(false); }
  /// For how long the append that is running has done so; 0 if none is.
  std::int64_t busy_ms() const noexcept {
    const std::int64_t since = append_since_ms_.load(std::memory_order_relaxed);
    const std::int64_t held = since == 0 ? 0 : host_.wall_ms() - since;
    return held > 0 && held < 10'000'000 ? held : 0;  // else the clock was set
  }
  std::uint64_t appended_records() const noexcept {
    return appended_records_.load(std::memory_order_relaxed);
  }

 private:
  /// One call of append.
  struct Batch {
    std::int64_t now_ms = 0;
    bool in_line = false;          ///< this call holds the dispatch role
    std::uint64_t dispatched = 0;  ///< up to here, while in_line
    std::uint64_t records = 0;
    tenon_error* err = nullptr;

    std::int64_t store_ms_of(const tenon_record& r) const noexcept {
      return r.store_ms != 0 ? r.store_ms : now_ms;
    }
  };
  /// One of the single records that share a write.
  struct RunRecord {
    const tenon_record* record = nullptr;
    std::size_t bytes = 0;
    store::IndexedProperties indexed;
    ConsumeQueue* queue = nullptr;
    tenon_queue handle = 0;
    store::Stamp stamp{};
  };
  struct LightTarget {
    ConsumeQueue* queue = nullptr;
    tenon_queue handle = 0;
    std::int64_t offset = 0;
  };

  tenon_status append_one(const tenon_record& r, Batch& batch, tenon_append_result& out);
  tenon_status append_at_offset(tenon_record r,
                                ConsumeQueue* queue,
                                Batch& batch,
                                tenon_append_result& out);
  Result<std::uint8_t*> write_record(const tenon_record& r,
                                     std::int64_t queue_offset,
                                     Batch& batch,
                                     tenon_append_result& out);
  ConsumeQueue* queue_of(const tenon_record& r, tenon_queue& handle, tenon_status& status);
  tenon_status append_encoded(const tenon_record& r,
                              ConsumeQueue* queue,
                              tenon_queue handle,
                              Batch& batch,
                              tenon_append_result& out);
  void dispatch_in_line(Batch& batch,
                        ConsumeQueue& queue,
                        tenon_queue handle,
                        const PlacedUnit& placed,
                        tenon_bytes properties) {
    if (batch.in_line) {
      assume_dispatch_role();
      batch.in_line = dispatcher_.dispatch_one(queue, handle, placed, properties);
    }
    batch.dispatched = batch.in_line ? placed.unit.phys + placed.unit.bytes : batch.dispatched;
  }
  tenon_status append_failed(const Error& error, tenon_error* err);
  void expect_sync_if(bool wants_durable) noexcept;
  void finish_append(Batch& batch);

  // appender_batch.cpp
  const BatchNotes* notes_of(const tenon_record& r);
  tenon_status append_batch(const tenon_record& r,
                            ConsumeQueue* queue,
                            tenon_queue handle,
                            Batch& batch,
                            tenon_append_result& out);
  tenon_status with_inner_offsets(tenon_record& r, std::int64_t first, tenon_error* err);
  void pack(tenon_record& r, const BatchNotes& notes);
  tenon_status write_inner_batch(tenon_record r,
                                 const BatchNotes& notes,
                                 const ConsumeQueue& queue,
                                 Batch& batch,
                                 tenon_append_result& out);
  tenon_status write_records(const tenon_record& r,
                             const BatchNotes& notes,
                             const ConsumeQueue& queue,
                             Batch& batch,
                             tenon_append_result& out);
  void hand_over_keys(const BatchNotes& notes,
                      bool inner,
                      const tenon_append_result& stored) noexcept;

  // appender_run.cpp
  std::size_t collect_run(const tenon_record* recs, std::size_t stride, std::size_t n);
  Result<> append_run(std::size_t bytes, Batch& batch);

  // appender_light.cpp
  std::optional<tenon_record> with_light_offsets(const tenon_record& r);
  ConsumeQueue* light_queue(std::string_view name, tenon_queue& handle);
  void advance_light_targets() noexcept;
  bool dispatch_light_targets(const Unit& unit, std::int64_t store_ms, tenon_bytes properties);

  const store::HostServices host_;
  const Options options_;  ///< a copy, which an append reaches without a pointer
  StoreStatus& status_;
  CommitLog& log_;
  QueueTable& queues_;
  KeyHandover& keys_;
  Dispatcher& dispatcher_;
  Flusher& flusher_;
  Helper& helper_;

  std::atomic<std::int64_t> append_since_ms_{0};  ///< 0 = no append is running
  std::atomic<std::uint64_t> appended_records_{0};
  std::atomic<std::uint64_t> copy_limit_{TENON_NO_LIMIT};
  std::atomic<bool> append_full_{false};

  // The append sequence's.
  std::vector<RunRecord> run_{};
  std::vector<std::byte> notes_room_{};  ///< for a batch that the host has not had surveyed
  std::string counted_text_{};           ///< properties of the record that is appended: see torn.h
  std::string inner_text_{};             ///< what is changed of the batch that is appended
  std::vector<LightTarget> light_targets_{};  ///< of the record that is appended
  std::string light_text_{};                  ///< its properties
};

}  // namespace tenon::store_file

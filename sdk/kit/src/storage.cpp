// tenon.storage/1, and tenon.storage-wrapper/1: around the bundled file store, a wrapper must be a
// storage too.
#include "idle_broker.h"
#include "store_client.h"
#include "subject.h"

#include "tenon/host/storage_chain.h"
#include "tenon/host/thread_tag.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"

#include <cstring>
#include <optional>
#include <span>
#include <thread>
#include <vector>

namespace tenon::kit {
namespace {

/// One life of a storage on the session's directory, from recover to finish().
class StorageRun {
 public:
  StorageRun(const Session& session, StoreEvents& events, std::vector<Appended>& log, bool wraps)
      : session_(session),
        events_(events),
        log_(log),
        wrapped_(wraps ? new Wrapped(session, events) : nullptr),
        subject_(session, with(events)),
        store_(session, chain()),
        t_(store_.table),
        recovered_(store_.recover()) {
    if (wraps) {
      must(wrapped_->store->activate());
    }
    subject_.activate();
  }

  void is_empty() const {
    require(recovered_.end == recovered_.min_phys && store_.bounds().end == recovered_.end,
            "a new store is not empty");
    tenon_queue queue = 0;
    session_.expect("open_queue", TENON_NOT_FOUND, [&] {
      return t_->open_queue(t_.self, host::abi_str(kTopic), 0, 0, &queue, nullptr);
    });
    expect_read(open(0, TENON_OPEN_CREATE), 0, TENON_EMPTY);
  }

  void append(std::size_t count) {
    const std::size_t before = events_.arrived;
    store_.append(count, log_);
    session_.await("the dispatch of what was appended",
                   [&] { return store_.bounds().dispatched >= end(); });
    session_.await("a call of arrivals for each message",
                   [&] { return events_.arrived >= before + count; });
  }

  void reads_queues(bool expired = false) {
    for (std::uint32_t id = 0; id < kQueues; ++id) {
      const tenon_queue queue = open(id, 0);
      const auto count = static_cast<std::int64_t>(log_.size() / kQueues);
      auto bounds = sized<tenon_queue_bounds>();
      session_.expect(
          "queue_bounds", TENON_OK, [&] { return t_->queue_bounds(t_.self, queue, &bounds); });
      require(bounds.min_offset >= 0 && bounds.min_offset < (expired ? count : 1) &&
                  bounds.max_offset == count,
              "a queue of {} messages has the bounds {} and {}",
              count,
              bounds.min_offset,
              bounds.max_offset);
      if (bounds.min_offset > 0) {
        expect_read(queue, bounds.min_offset - 1, TENON_RANGE_LOW);
      }
      for (std::int64_t from = bounds.min_offset; from < count;) {
        from = read_from(queue, id, from);
      }
      expect_read(queue, count, TENON_RANGE_END);
      expect_read(queue, count + 1, TENON_RANGE_HIGH);
    }
  }

  void reads_log() {
    for (const Appended& m : log_) {
      tenon_view view{};
      tenon_hold raw{};
      session_.succeed("message_at", [&](tenon_error* err) {
        return t_->message_at(t_.self, m.result.phys, &view, &raw, err);
      });
      const host::Hold record = hold(raw);
      require_record("message_at", view, m);
      tenon_view bytes{};
      raw = {};
      session_.succeed("read_log", [&](tenon_error* err) {
        return t_->read_log(t_.self, m.result.phys, view.len, 0, &bytes, &raw, err);
      });
      const host::Hold piece = hold(raw);
      require(bytes.len > 0 && bytes.len <= view.len &&
                  std::memcmp(bytes.ptr, view.ptr, bytes.len) == 0,
              "read_log and message_at disagree about the bytes at {}",
              m.result.phys);
    }
    tenon_view view{};
    tenon_hold raw{};
    session_.calling("message_at");
    for (const std::uint64_t phys :
         {log_[0].result.phys + 1, end() + 4096, std::uint64_t{1} << 62}) {
      require(t_->message_at(t_.self, phys, &view, &raw, nullptr) < 0,
              "message_at finds a record at {}, where none begins",
              phys);
    }
    const std::uint64_t log_end = store_.bounds().end;
    session_.expect("read_log", TENON_RANGE_END, [&] {
      return t_->read_log(t_.self, log_end, 100, 0, &view, &raw, nullptr);
    });
  }

  void flushes() const {
    session_.succeed("request_flush",
                     [&](tenon_error*) { return t_->request_flush(t_.self, end()); });
    session_.await("the flush", [&] { return store_.bounds().durable >= end(); });
    session_.await("a call of progress with the durable position",
                   [&] { return events_.durable >= end(); });
    if (t_->flush_now != nullptr) {
      session_.succeed("flush_now", [&](tenon_error* err) {
        return t_->flush_now(t_.self, end(), 10'000, err);
      });
    }
  }

  void searches() const {
    const tenon_queue queue = open(0, 0);
    std::int64_t found = -1;
    if (t_->time_of != nullptr) {
      session_.succeed(
          "time_of", [&](tenon_error* err) { return t_->time_of(t_.self, queue, 0, &found, err); });
      require(found == log_[0].result.store_ms,
              "time_of returned {} for a message stored at {}",
              found,
              log_[0].result.store_ms);
    }
    if (t_->offset_by_time != nullptr) {
      session_.succeed("offset_by_time", [&](tenon_error* err) {
        return t_->offset_by_time(t_.self, queue, 1, TENON_BOUNDARY_LOWER, &found, err);
      });
      require(found == 0, "offset_by_time returned {} for a time before the first message", found);
    }
    if (t_->query_keys != nullptr) {
      session_.await("a match of query_keys for a stored key",
                     [this] { return finds_key(log_[3]); });
    }
  }

  void keeps_fresh_messages() const {
    const tenon_retention policy{sizeof(tenon_retention),
                                 TENON_RETENTION_DELETE_HOUR,
                                 system_clock().wall_ms(),
                                 3'600'000,
                                 10,
                                 100,
                                 100,
                                 100};
    auto result = sized<tenon_retention_result>();
    session_.succeed("retention", [&](tenon_error* err) {
      return t_->retention(t_.self, &policy, &result, err);
    });
    require(store_.bounds().min_phys <= log_[0].result.phys,
            "retention deleted messages that had not expired");
    Collector out;
    session_.calling("stats");
    t_->stats(t_.self, &out.sink);
  }

  /// The wrapper may keep them with its floor, serve copies of them, or let them go.
  void expire_segments() {
    constexpr std::uint64_t kTwoSegments = 2 << 20;
    constexpr std::int64_t kHourMs = 3'600'000;
    while (end() < kTwoSegments + 100'000) {
      append(20);
    }
    flushes();
    searches();
    const std::int64_t later_ms = system_clock().wall_ms() + 2 * kHourMs;
    const tenon_retention policy{
        sizeof policy, TENON_RETENTION_DELETE_HOUR, later_ms, kHourMs, 10, 100, 100, 100};
    for (int round = 0; round < 20 && store_.bounds().min_phys < kTwoSegments; ++round) {
      auto result = sized<tenon_retention_result>();
      session_.succeed("retention", [&](tenon_error* err) {
        return t_->retention(t_.self, &policy, &result, err);
      });
      std::this_thread::sleep_for(std::chrono::milliseconds(50));
    }
  }

  bool is_raw() const { return (t_->caps & TENON_STORAGE_RAW) != 0; }
  void guards_raw_appends() const {
    require(t_->append_raw != nullptr && t_->truncate != nullptr && t_->reset != nullptr &&
                t_->set_visible_limit != nullptr && t_->rebuild_counters != nullptr,
            "TENON_STORAGE_RAW promises append_raw, truncate, reset, set_visible_limit and "
            "rebuild_counters");
    require(t_->seed_queue == nullptr || (t_->flush_now != nullptr && t_->list_queues != nullptr &&
                                          t_->list_dropped != nullptr),
            "with seed_queue a broker lets it be replicated, which also needs flush_now, "
            "list_queues and list_dropped");
    const GuardedBytes piece("overwritten");
    const tenon_bytes bytes = piece.bytes();
    const host::ThreadTag tag(TENON_AT_APPEND);
    session_.expect("append_raw", TENON_CONFLICT, [&] {
      return t_->append_raw(t_.self, log_[0].result.phys, &bytes, 1, nullptr);
    });
  }

  void has_recovered() const {
    require(recovered_.end >= end(),
            "the log ended at {}, and at {} after a restart",
            end(),
            recovered_.end);
    session_.await("the dispatch of what was recovered",
                   [&] { return store_.bounds().dispatched >= end(); });
  }

  void finish() {
    subject_.finish();
    delete wrapped_;
    events_.require_no_fault();
  }

 private:
  struct Wrapped {
    Wrapped(const Session& session, StoreEvents& events)
        : store(must(open_store(session, events))),
          chain(must(store->interface<tenon_storage>(TENON_STORAGE_IID))) {}
    std::unique_ptr<host::Instance> store;
    host::StorageChain chain;
    tenon_host_feature broker{};
  };

  host::Interface<tenon_storage> chain() {
    constexpr auto kReader = host::ReadScope::Parks::kKernel;
    if (wrapped_ == nullptr) {
      return alone_.emplace(subject_.interface<tenon_storage>(TENON_STORAGE_IID))
          .for_reader(kReader);
    }
    session_.calling("bind");
    must(wrapped_->chain.wrap(subject_.instance()));
    const host::Interface<tenon_storage>& whole = wrapped_->chain.for_reader(kReader);
    if (wrapped_->chain.outermost_is_feature()) {
      const auto feature = subject_.interface<tenon_feature>(TENON_FEATURE_IID);
      wrapped_->broker = idle_broker(whole.table, whole.self);
      const host::ControlScope control;
      session_.succeed("attach", [&](tenon_error* err) {
        return feature->attach(feature.self, &wrapped_->broker, err);
      });
    }
    return whole;
  }
  static host::InstanceOptions with(StoreEvents& events) {
    host::InstanceOptions how;
    how.storage_events = &events;
    return how;
  }
  std::uint64_t end() const { return log_.back().result.phys + log_.back().result.bytes; }
  host::Hold hold(const tenon_hold& raw) { return {subject_.instance().holds(), raw}; }

  tenon_queue open(std::uint32_t id, std::uint32_t flags) const {
    tenon_queue queue = 0;
    session_.succeed("open_queue", [&](tenon_error* err) {
      return t_->open_queue(t_.self, host::abi_str(kTopic), id, flags, &queue, err);
    });
    require(queue != 0, "open_queue returned the handle 0");
    return queue;
  }

  void expect_read(tenon_queue queue, std::int64_t from, tenon_status wanted) const {
    tenon_index_entry entry{};
    std::size_t n = 0;
    std::int64_t next = 0;
    tenon_hold raw{};
    session_.expect("index_read", wanted, [&] {
      return t_->index_read(t_.self, queue, from, &entry, sizeof entry, 1, &n, &next, &raw);
    });
  }

  /// Reads some entries and their records, as a pull does. @return where to go on
  std::int64_t read_from(tenon_queue queue, std::uint32_t id, std::int64_t from) {
    const StridedArray<tenon_index_entry> entries(4);
    std::size_t n = 0;
    std::int64_t next = 0;
    tenon_hold raw{};
    session_.succeed("index_read", [&](tenon_error*) {
      return t_->index_read(
          t_.self, queue, from, entries.first(), entries.kStride, entries.size(), &n, &next, &raw);
    });
    const host::Hold bitmaps = hold(raw);
    entries.require_gaps_untouched("index_read");
    const auto first = static_cast<std::size_t>(from);
    require(n > 0 && n <= entries.size() && first + n <= log_.size() / kQueues &&
                next == from + static_cast<std::int64_t>(n),
            "index_read from {} returned {} entries and {} as the next offset",
            from,
            n,
            next);
    std::vector<tenon_extent> extents;
    for (std::size_t i = 0; i < n; ++i) {
      const tenon_append_result& r = log_[(first + i) * kQueues + id].result;
      require(entries[i].phys == r.phys && entries[i].bytes == r.bytes &&
                  entries[i].tags_code == proto::java_hash("TagA"),
              "entry {} of a queue is not what append reported",
              first + i);
      extents.push_back({r.phys, r.bytes, 0});
    }
    const StridedArray<tenon_view> views(n);
    std::uint64_t next_file = 0;
    raw = {};
    session_.succeed("fetch", [&](tenon_error* err) {
      return t_->fetch(
          t_.self, extents.data(), n, 0, views.first(), views.kStride, &next_file, &raw, err);
    });
    const host::Hold records = hold(raw);
    views.require_gaps_untouched("fetch");
    for (std::size_t i = 0; i < n; ++i) {
      require_record("fetch", views[i], log_[(first + i) * kQueues + id]);
    }
    return next;
  }

  static void require_record(std::string_view function, const tenon_view& view, const Appended& m) {
    require(view.ptr != nullptr && view.len == m.result.bytes,
            "{} returned {} bytes of a record of {}",
            function,
            view.len,
            m.result.bytes);
    const auto decoded = proto::decode_message(std::as_bytes(std::span(view.ptr, view.len)));
    require(decoded.has_value(), "{} returned no record in RocketMQ's format", function);
    const proto::MessageView& r = decoded.value();
    const std::string_view body(reinterpret_cast<const char*>(r.body.data()), r.body.size());
    require(r.topic == kTopic && body == m.body && r.properties == m.properties,
            "{} returned another topic, body or properties than were appended",
            function);
    require(r.queue_offset == m.result.queue_offset &&
                r.phys_offset == static_cast<std::int64_t>(m.result.phys),
            "{} returned a record with other offsets than append reported",
            function);
  }

  bool finds_key(const Appended& m) const {
    const tenon_key_query query{
        sizeof(tenon_key_query), 8, host::abi_str(kTopic), host::abi_str(m.key), 0, INT64_MAX};
    const StridedArray<tenon_extent> out(query.max);
    auto result = sized<tenon_key_result>();
    session_.succeed("query_keys", [&](tenon_error* err) {
      return t_->query_keys(t_.self, &query, out.first(), out.kStride, &result, err);
    });
    for (std::uint32_t i = 0; i < std::min(result.count, query.max); ++i) {
      if (out[i].phys == m.result.phys) {
        return true;
      }
    }
    return false;
  }

  const Session& session_;
  StoreEvents& events_;
  std::vector<Appended>& log_;
  Wrapped* wrapped_;  ///< after a violation it is left running, as the subject is
  std::optional<host::StorageChain> alone_{};  ///< of a storage
  Subject subject_;
  const StoreClient store_;
  const host::Interface<tenon_storage>& t_;
  const tenon_recover_result recovered_;
};

void check_as_storage(const Session& session, bool wraps) {
  static StoreEvents events;  // outlives a storage that is left running after a violation
  std::vector<Appended> log;
  session.rule("starts on an empty directory, with every required function");
  StorageRun run(session, events, log, wraps);
  run.is_empty();
  session.rule("appends in order, and announces what becomes readable");
  run.append(1);
  run.append(19);
  session.rule("reads back by queue what was appended");
  run.reads_queues();
  session.rule("reads back by log position, and nothing where no record begins");
  run.reads_log();
  session.rule("flushes on request");
  run.flushes();
  session.rule("finds messages by time and key, if it offers that");
  run.searches();
  session.rule("retention keeps what has not expired");
  run.keeps_fresh_messages();
  if (run.is_raw()) {
    session.rule("takes raw bytes only at the end of the log");
    run.guards_raw_appends();
  }
  session.rule("stops and leaves nothing running");
  run.finish();

  if (wraps || (session.plugin.flags & TENON_PLUGIN_OWNS_STATE) != 0) {
    session.rule("has every message after a restart, and goes on behind them");
    StorageRun again(session, events, log, wraps);
    again.has_recovered();
    again.append(4);
    again.reads_queues();
    if (wraps) {
      session.rule("serves all within a queue's bounds after segments have expired");
      again.expire_segments();
      again.reads_queues(true);
    }
    again.finish();
  }
}

}  // namespace

void check_storage(const Session& session) {
  check_as_storage(session, false);
}

void check_storage_wrapper(const Session& session) {
  if (const auto store = session.registry->describe(kStoreId); !store) {
    session.rule("keeps the contract of a storage");
    session.skip(fmt::format("it needs {}: {}", kStoreId, store.error().detail));
    return;
  }
  check_as_storage(session, true);
}

}  // namespace tenon::kit

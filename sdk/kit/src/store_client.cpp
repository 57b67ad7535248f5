#include "store_client.h"

#include "tenon/host/thread_tag.h"
#include "tenon/proto/properties.h"

#include <algorithm>

namespace tenon::kit {

const ConfigNode& small_store_options() {
  static const ConfigNode kSmall = [] {
    ConfigNode options;
    options.set("commitlog_file", ConfigNode{std::string("1MiB")});
    options.set("index_slots", ConfigNode{std::int64_t{1'000}});
    options.set("index_items", ConfigNode{std::int64_t{4'000}});
    return options;
  }();
  return kSmall;
}

void StoreEvents::progress(const tenon_progress& p) noexcept {
  const std::scoped_lock lock(mutex_);
  if ((p.changed & TENON_CHANGED_DURABLE) != 0) {
    durable = std::max(durable.load(), p.durable);
  }
}

void StoreEvents::index_bits(const tenon_arrival*,
                             std::size_t,
                             std::size_t n,
                             std::uint8_t* bits,
                             std::size_t bits_stride) noexcept {
  std::fill_n(bits, n * bits_stride, std::uint8_t{0xff});
}

tenon_status StoreEvents::deliver_time(std::uint32_t,
                                       std::int64_t store_ms,
                                       std::int64_t& out) noexcept {
  out = store_ms;
  return TENON_OK;
}

void StoreEvents::fault(tenon_status, std::string_view what) noexcept {
  const std::scoped_lock lock(mutex_);
  fault_ = fmt::format("it reported a fault: {}", what);
}

void StoreEvents::require_no_fault() const {
  const std::scoped_lock lock(mutex_);
  require(fault_.empty(), "{}", fault_);
}

Result<std::unique_ptr<host::Instance>> open_store(const Session& session, StoreEvents& events) {
  host::InstanceOptions how;
  how.options = &small_store_options();
  how.store_root = session.scratch;
  how.storage_events = &events;
  TENON_TRY(auto store, session.registry->create(kStoreId, how));
  TENON_TRY(store->init());
  return store;
}

tenon_recover_result StoreClient::recover() const {
  const host::ControlScope control;
  const auto how = sized<tenon_recover_opts>();
  auto result = sized<tenon_recover_result>();
  session_.succeed(
      "recover", [&](tenon_error* err) { return table->recover(table.self, &how, &result, err); });
  return result;
}

tenon_log_bounds StoreClient::bounds() const {
  auto b = sized<tenon_log_bounds>();
  session_.expect("log_bounds", TENON_OK, [&] { return table->log_bounds(table.self, &b); });
  require(
      b.min_phys <= b.dispatched && b.dispatched <= b.frame_end && b.frame_end <= b.end &&
          b.durable <= b.end,
      "log_bounds are out of order: min_phys {}, dispatched {}, frame_end {}, end {}, durable {}",
      b.min_phys,
      b.dispatched,
      b.frame_end,
      b.end,
      b.durable);
  return b;
}

void StoreClient::append(std::size_t count, std::vector<Appended>& log) const {
  const std::size_t first = log.size();
  const StridedArray<tenon_record> records(count);
  const StridedArray<tenon_append_result> results(count);
  std::vector<GuardedBytes> memory;  // gone after the call: a storage keeps no argument
  for (std::size_t i = 0; i < count; ++i) {
    Appended& m = log.emplace_back();
    const std::size_t number = first + i;
    m.queue_id = static_cast<std::uint32_t>(number % kQueues);
    m.key = fmt::format("key-{}", number);
    m.body = std::string(1 + number * 97, static_cast<char>('a' + number % 26));
    m.properties = fmt::format("TAGS\1TagA\2KEYS\1{}\2", m.key);
    tenon_record& r = records[i];
    r.topic = memory.emplace_back(kTopic).str();
    r.queue_id = m.queue_id;
    r.count = 1;
    r.born_ms = system_clock().wall_ms();
    r.born_host = r.store_host = {{127, 0, 0, 1}, 10'911, 4, 0, 0};
    r.body = memory.emplace_back(m.body).bytes();
    r.properties = memory.emplace_back(m.properties).bytes();
    r.keys = memory.emplace_back(m.key).str();
    r.tags_code = proto::java_hash("TagA");
  }
  const host::ThreadTag tag(TENON_AT_APPEND);
  session_.succeed("append", [&](tenon_error* err) {
    return table->append(
        table.self, records.first(), records.kStride, count, results.first(), results.kStride, err);
  });
  results.require_gaps_untouched("append");
  for (std::size_t number = first; number < log.size(); ++number) {
    const tenon_append_result& r = log[number].result = results[number - first];
    require(r.status >= 0, "append failed a record with {}", status_text(r.status));
    require(r.queue_offset == static_cast<std::int64_t>(number / kQueues),
            "message {} of a queue got the offset {}",
            number / kQueues,
            r.queue_offset);
    require(r.bytes > log[number].body.size() && r.store_ms > 0,
            "append reports no size or no store time");
    require(number == 0 || r.phys >= log[number - 1].result.phys + log[number - 1].result.bytes,
            "a record at {} overlaps the one before",
            r.phys);
  }
}

}  // namespace tenon::kit

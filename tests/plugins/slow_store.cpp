// Wrappers for which topics named Slow... are far away. test.parking parks their reads; test.blocking
// knows nothing of that. Files in the option `folder` are switches:
//   hold       their data does not come      fail       its loads fail
//   index      index_read is not slow        broken     reads fail at once
//   compacted  every third offset is left    hoard      all queues claim to begin at 0
// Both are features too, whose request kProbe tells what they have seen.
#include "tenon/plugin.hpp"
#include "tenon/plugin/inner_batch.hpp"

#include <atomic>
#include <chrono>
#include <cstdlib>
#include <fstream>
#include <mutex>
#include <set>
#include <string>
#include <thread>

#include <unistd.h>

namespace {

namespace plugin = tenon::plugin;

constexpr std::chrono::milliseconds kPoll{20};
constexpr const char* kReason = "the bucket is on fire";

template <bool kParks>
class SlowStore {
 public:
  static constexpr plugin::About kAbout{.id = kParks ? "test.parking" : "test.blocking",
                                        .version = "1.0.0",
                                        .flags = TENON_PLUGIN_STARTS_THREADS};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("folder", TENON_TYPE_STRING, "", "of the switches")};
  static constexpr std::uint32_t kWrapperCaps =
      kParks ? TENON_WRAPPER_PARKS | TENON_WRAPPER_IS_FEATURE : 0;
  static constexpr std::int32_t kProbe = kParks ? 7001 : 7002;
  using Interfaces = plugin::Offers<plugin::StorageWrapper, plugin::Feature>;

  explicit SlowStore(plugin::Host& host)
      : host_(host),
        folder_(host.config().get("folder", "")) {}

  void activate() {
    loader_ = std::jthread([this](const std::stop_token& stop) {
      for (; kParks && !stop.stop_requested(); std::this_thread::sleep_for(kPoll)) {
        if (const bool fails = is("fail"); fails || !is("hold")) {
          host_.storage.loaded(host_.ctx(), 1, fails ? TENON_IO : TENON_OK, plugin::str(kReason));
        }
      }
    });
  }
  void deactivate() { loader_ = {}; }

  tenon_status bind(const tenon_storage* inner, void* self, tenon_error* /*err*/) {
    tenon_adopt(&inner_, sizeof inner_, inner);
    self_ = self;
    return TENON_OK;
  }
  tenon_status set_role(std::uint32_t role) {
    role_ = role;
    return inner_.set_role(self_, role);
  }
  tenon_status open_queue(
      tenon_str topic, std::uint32_t id, std::uint32_t flags, tenon_queue* out, tenon_error* err) {
    const tenon_status status = inner_.open_queue(self_, topic, id, flags, out, err);
    if (status >= 0 && is_far(topic)) {
      const std::scoped_lock lock(mutex_);
      far_.insert(*out);
    }
    return status;
  }
  tenon_status queue_bounds(tenon_queue q, tenon_queue_bounds* out) {
    const tenon_status status = inner_.queue_bounds(self_, q, out);
    out->min_offset = is("hoard") ? 0 : out->min_offset;
    return status;
  }
  tenon_status index_probe(tenon_queue q,
                           std::int64_t from,
                           std::size_t cap,
                           std::uint32_t* flags) {
    probed_at_ = host_.exec.where_am_i(host_.ctx());
    const tenon_status status = inner_.index_probe(self_, q, from, cap, flags);
    if (is_far(q)) {  // whatever the page cache has, so that the number of misses is fixed
      *flags = kParks ? 0U : std::uint32_t{TENON_COLD};
    }
    return status;
  }
  tenon_status index_read(tenon_queue q,
                          std::int64_t from,
                          tenon_index_entry* out,
                          std::size_t stride,
                          std::size_t cap,
                          std::size_t* n,
                          std::int64_t* next,
                          tenon_hold* hold) {
    *n = 0;
    if (const tenon_status status = reach(is_far(q) && !is("index"), nullptr); status < 0) {
      return status;
    }
    const bool sparse = is_far(q) && is("compacted");
    const tenon_status status =
        seen(inner_.index_read(self_, q, from, out, stride, sparse ? 1 : cap, n, next, hold));
    if (status < 0 || !sparse || from % 3 == 2) {
      return status;
    }
    *n = 0;
    *next = from / 3 * 3 + 2;
    return TENON_GAP;
  }
  tenon_status fetch(const tenon_extent* extents,
                     std::size_t n,
                     std::uint32_t flags,
                     tenon_view* out,
                     std::size_t stride,
                     std::uint64_t* next_file,
                     tenon_hold* hold,
                     tenon_error* err) {
    const bool far = n > 0 && is_far_record(extents->phys);
    if (far && (flags & TENON_FETCH_NO_FAULT) != 0) {
      for (std::size_t i = 0; i < n; ++i) {
        *TENON_AT_MUT(tenon_view, out, stride, i) = {nullptr, 0, TENON_COLD, 0, -1, 0, 0};
      }
      return TENON_OK;
    }
    const tenon_status status = reach(far, err);
    return status < 0
               ? status
               : seen(inner_.fetch(self_, extents, n, flags, out, stride, next_file, hold, err));
  }
  tenon_status message_at(std::uint64_t phys, tenon_view* out, tenon_hold* hold, tenon_error* err) {
    const tenon_status status = reach(is_far_record(phys), err);
    return status < 0 ? status : seen(inner_.message_at(self_, phys, out, hold, err));
  }
  tenon_status offset_by_time(
      tenon_queue q, std::int64_t ms, std::uint32_t boundary, std::int64_t* out, tenon_error* err) {
    const tenon_status status = reach(is_far(q), err);
    return status < 0 ? status : seen(inner_.offset_by_time(self_, q, ms, boundary, out, err));
  }
  tenon_status time_of(tenon_queue q, std::int64_t offset, std::int64_t* ms, tenon_error* err) {
    const tenon_status status = reach(is_far(q), err);
    return status < 0 ? status : seen(inner_.time_of(self_, q, offset, ms, err));
  }
  tenon_status query_keys(const tenon_key_query* query,
                          tenon_extent* out,
                          std::size_t stride,
                          tenon_key_result* result,
                          tenon_error* err) {
    const tenon_status status = reach(is_far(query->topic), err);
    return status < 0 ? status : seen(inner_.query_keys(self_, query, out, stride, result, err));
  }

  tenon_status attach(const tenon_host_feature* broker, tenon_error* /*err*/) {
    broker_ = broker;
    const tenon_claim claim{sizeof claim, kProbe, TENON_LANE_QUERY, 0, 0, 0, {}};
    broker->declare_claim(broker->ctx, &claim);
    return TENON_OK;
  }
  /// The body, if any, is "POSITION INDEX" of a message of an inner batch.
  tenon_status serve(tenon_exchange* exchange, tenon_error* err) {
    const auto put = [exchange](const char* key, const std::string& value) {
      const tenon_kv pair{plugin::str(key), plugin::str(value)};
      exchange->out->put(exchange->out->ctx, &pair, 1);
    };
    put("calls", std::to_string(++calls_));
    put("role", std::to_string(role_));
    put("probed_at", std::to_string(probed_at_));
    put("served_at", std::to_string(host_.exec.where_am_i(host_.ctx())));
    const tenon_bytes body = exchange->request->body;
    if (body.len == 0) {
      return TENON_OK;
    }
    const std::string asked(body.ptr, body.ptr + body.len);
    char* rest = nullptr;
    const std::uint64_t phys = std::strtoull(asked.c_str(), &rest, 10);
    const auto index = static_cast<std::uint32_t>(std::strtoul(rest, nullptr, 10));
    tenon_view view{};
    tenon_hold hold{};
    const tenon_status status =
        seen(broker_->log->message_at(broker_->log_self, phys, &view, &hold, err));
    if (status >= 0) {
      put(":body", plugin::inner_message({view.ptr, view.len}, index));
      hold.release(hold.owner, hold.id);
    }
    return status;
  }

 private:
  static tenon_status seen(tenon_status status) {
    if (status == TENON_NOT_READY && !kParks) {
      std::abort();
    }
    return status;
  }
  bool is(const char* name) const {
    return !folder_.empty() && ::access((folder_ + "/" + name).c_str(), F_OK) == 0;
  }
  bool is_far(tenon_str topic) const {
    const std::string_view name = plugin::text(topic);
    return !folder_.empty() && (name.starts_with("Slow") || name.starts_with("%LMQ%$Slow"));
  }
  bool is_far(tenon_queue q) {
    const std::scoped_lock lock(mutex_);
    return far_.contains(q);
  }
  bool is_far_record(std::uint64_t phys) const {
    tenon_view view{};
    tenon_hold hold{};
    if (folder_.empty() || inner_.message_at(self_, phys, &view, &hold, nullptr) < 0) {
      return false;
    }
    const plugin::StoredMessage stored({view.ptr, view.len});
    hold.release(hold.owner, hold.id);
    return is_far(stored.record.topic);
  }

  tenon_status reach(bool far, tenon_error* err) {
    if (far && is("broken")) {
      return tenon_fail(err, TENON_IO, kReason);
    }
    if (!far || !is("hold")) {
      return TENON_OK;
    }
    std::ofstream(folder_ + "/misses", std::ios::app) << '.';
    if (kParks) {
      host_.storage.loading(host_.ctx(), 1);
      return TENON_NOT_READY;
    }
    while (is("hold")) {
      std::this_thread::sleep_for(kPoll);
    }
    return TENON_OK;
  }

  plugin::Host& host_;
  const std::string folder_;
  tenon_storage inner_{};
  void* self_ = nullptr;
  const tenon_host_feature* broker_ = nullptr;
  std::mutex mutex_{};
  std::set<tenon_queue> far_{};
  std::atomic<std::uint32_t> role_{0};
  std::atomic<std::uint32_t> probed_at_{0};
  std::atomic<std::uint32_t> calls_{0};
  std::jthread loader_{};
};

}  // namespace

TENON_PLUGINS(SlowStore<TENON_TEST_PARKS>);

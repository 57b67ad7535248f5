// A plug-in of many kinds. A function throws while the option `folder` has a file of its name. The
// filter and the transaction check also throw on a property that is no number.
#include "tenon/plugin.hpp"

#include <algorithm>
#include <mutex>
#include <stdexcept>
#include <string>

#include <unistd.h>

namespace plugin = tenon::plugin;

namespace {

class Throwing {
 public:
  static constexpr plugin::About kAbout{
      .id = "test.throwing", .version = "1.0.0", .flags = TENON_PLUGIN_REPLACEABLE};
  static constexpr const char* kTypes[] = {"LARGE", nullptr};
  static constexpr std::uint32_t kInterceptorCaps = TENON_INTERCEPTOR_DELIVERIES;
  using Interfaces = plugin::Offers<plugin::Filter,
                                    plugin::TxnCheck,
                                    plugin::Interceptor,
                                    plugin::Feature,
                                    plugin::StorageWrapper>;

  explicit Throwing(plugin::Host& host)
      : folder_(host.config().require<std::string>("folder")),
        property_(host.config().get("property", "amount")) {}

  tenon_status compile(
      tenon_str, tenon_str, std::uint32_t, tenon_filter_expr** out, tenon_error*) const {
    *out = nullptr;
    return enter("compile");
  }
  void release(tenon_filter_expr*) const { enter("release"); }
  void match_index(const tenon_filter_expr*,
                   const tenon_index_entry*,
                   std::size_t,
                   std::size_t n,
                   std::uint8_t* verdict) const {
    std::fill_n(verdict, n, TENON_MATCH_NO);
    enter("match_index");
    std::fill_n(verdict, n, TENON_MATCH_UNDECIDED);
  }
  void match_properties(const tenon_filter_expr*,
                        const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const {
    for (std::size_t i = 0; i < n && !has("silent"); ++i) {
      verdict[i] = amount(properties[i]) > 100 ? TENON_MATCH_UNDECIDED : TENON_MATCH_NO;
    }
  }
  std::uint8_t match_body(const tenon_filter_expr*, tenon_bytes, tenon_bytes) const {
    enter("match_body");
    return has("nonsense") ? kNonsense : std::uint8_t{TENON_MATCH_YES};
  }

  std::int64_t next_round(std::int64_t now_ms) const {
    enter("next_round");
    return now_ms + 1000;
  }
  tenon_status decide(const tenon_txn_round*,
                      const tenon_half* halves,
                      std::size_t stride,
                      std::size_t n,
                      tenon_half_verdict* out,
                      std::size_t out_stride,
                      tenon_error*) const {
    for (std::size_t i = 0; i < n; ++i) {
      TENON_AT_MUT(tenon_half_verdict, out, out_stride, i)->action = TENON_TXN_EXHAUSTED;
      amount(TENON_AT(tenon_half, halves, stride, i)->properties);
    }
    return TENON_OK;
  }
  std::uint32_t exhausted(const tenon_half*) const {
    enter("exhausted");
    return has("nonsense") ? kNonsense : std::uint8_t{TENON_EXHAUSTED_TOPIC};
  }

  /// A request with the field `set` changes the state, and one with `get` is refused with it.
  tenon_status before(const tenon_request* request, std::int32_t*, tenon_error*) {
    const std::scoped_lock lock(mutex_);
    for (const tenon_kv& field : std::span(request->fields, request->field_count)) {
      if (plugin::text(field.key) == "set") {
        state_ = plugin::text(field.value);
        ++version_;
      } else if (plugin::text(field.key) == "get") {
        throw plugin::Failure(TENON_DENIED, "state " + state_);
      }
    }
    return request->code == kSend ? enter("before") : 0;
  }
  tenon_status before_message(
      const tenon_request*, tenon_str, tenon_bytes, std::int32_t*, tenon_error*) const {
    return enter("before_message");
  }
  std::uint64_t state_version() {
    enter("state_version");
    const std::scoped_lock lock(mutex_);
    return version_;
  }
  void export_state(const tenon_sink* out) {
    enter("export_state");
    const std::scoped_lock lock(mutex_);
    const tenon_kv pair{{}, plugin::str(state_)};
    out->put(out->ctx, &pair, 1);
  }
  tenon_status import_state(tenon_bytes state, tenon_error*) {
    const std::string next(state.ptr, state.ptr + state.len);
    const std::scoped_lock lock(mutex_);
    ++version_;
    return std::exchange(state_, next) == next ? TENON_UNCHANGED : TENON_OK;
  }

  tenon_status attach(const tenon_host_feature* broker, tenon_error*) const {
    broker->declare_trigger(broker->ctx, plugin::str(property_));
    return TENON_OK;
  }
  tenon_status on_send(const tenon_record*, tenon_verdict*, tenon_error*) const {
    return enter("on_send");
  }
  tenon_status admit(const tenon_record*, tenon_send_receipt*) const { return enter("admit"); }
  void appended(const tenon_record*, const tenon_send_receipt*) const { enter("appended"); }
  void holds(const tenon_queue_sink*) const { enter("holds"); }

  tenon_status bind(const tenon_storage* inner, void* inner_self, tenon_error*) {
    tenon_adopt(&inner_, sizeof inner_, inner);
    self_ = inner_self;
    return TENON_OK;
  }
  tenon_status append(const tenon_record* recs,
                      std::size_t stride,
                      std::size_t n,
                      tenon_append_result* out,
                      std::size_t out_stride,
                      tenon_error* err) const {
    enter("append");
    return inner_.append(self_, recs, stride, n, out, out_stride, err);
  }
  tenon_status open_queue(tenon_str topic,
                          std::uint32_t queue_id,
                          std::uint32_t flags,
                          tenon_queue* out,
                          tenon_error* err) const {
    enter("open_queue");
    return inner_.open_queue(self_, topic, queue_id, flags, out, err);
  }
  tenon_status queue_bounds(tenon_queue q, tenon_queue_bounds* out) const {
    enter("queue_bounds");
    return inner_.queue_bounds(self_, q, out);
  }
  tenon_status index_read(tenon_queue q,
                          std::int64_t from,
                          tenon_index_entry* out,
                          std::size_t stride,
                          std::size_t cap,
                          std::size_t* n,
                          std::int64_t* next,
                          tenon_hold* hold) const {
    enter("index_read");
    return inner_.index_read(self_, q, from, out, stride, cap, n, next, hold);
  }
  tenon_status fetch(const tenon_extent* ext,
                     std::size_t n,
                     std::uint32_t flags,
                     tenon_view* out,
                     std::size_t stride,
                     std::uint64_t* next_file,
                     tenon_hold* hold,
                     tenon_error* err) const {
    enter("fetch");
    return inner_.fetch(self_, ext, n, flags, out, stride, next_file, hold, err);
  }
  tenon_status message_at(std::uint64_t phys,
                          tenon_view* out,
                          tenon_hold* hold,
                          tenon_error* err) const {
    enter("message_at");
    return inner_.message_at(self_, phys, out, hold, err);
  }
  tenon_status log_bounds(tenon_log_bounds* out) const {
    enter("log_bounds");
    return inner_.log_bounds(self_, out);
  }

 private:
  static constexpr std::int32_t kSend = 310;
  static constexpr std::uint8_t kNonsense = 77;

  bool has(const char* file) const { return ::access((folder_ + "/" + file).c_str(), F_OK) == 0; }
  tenon_status enter(const char* function) const {
    if (has(function)) {
      throw std::runtime_error("database is locked");
    }
    return TENON_OK;
  }
  int amount(tenon_bytes properties) const {
    tenon_str value{};
    const bool found = tenon_prop_find(properties, plugin::str(property_), &value) != 0;
    return found && !has("careful") ? std::stoi(std::string(plugin::text(value))) : 1000;
  }

  const std::string folder_;
  const std::string property_;
  std::mutex mutex_{};
  std::string state_{};
  std::uint64_t version_ = 0;
  tenon_storage inner_{};
  void* self_ = nullptr;
};

}  // namespace

TENON_PLUGINS(Throwing);

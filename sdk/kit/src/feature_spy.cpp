#include "feature_spy.h"

#include "arguments.h"

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

namespace tenon::kit {
namespace {

/// The `self` of its tables is the feature's, so that members without a check need no wrapper.
FeatureSpy* spy = nullptr;
/// The hook that this thread is in, if it must not block.
thread_local const char* non_blocking_hook = nullptr;

std::string_view chars_of(tenon_bytes bytes) noexcept {
  return host::text({reinterpret_cast<const char*>(bytes.ptr), bytes.len});
}

/// A copy whose texts end at an inaccessible page, and are gone after the call.
class GuardedRecord {
 public:
  explicit GuardedRecord(const tenon_record& original)
      : record(original),
        topic_(host::text(original.topic)),
        body_(chars_of(original.body)),
        properties_(chars_of(original.properties)) {
    record.topic = topic_.str();
    record.body = body_.bytes();
    record.properties = properties_.bytes();
  }
  bool owns(const char* text) const noexcept {
    return std::ranges::any_of(
        std::initializer_list<const GuardedBytes*>{&topic_, &body_, &properties_},
        [text](const GuardedBytes* f) {
          return std::less_equal<>()(f->str().ptr, text) &&
                 std::less<>()(text, f->str().ptr + f->str().len);
        });
  }

  tenon_record record;

 private:
  GuardedBytes topic_;
  GuardedBytes body_;
  GuardedBytes properties_;
};

}  // namespace

/// The functions of both tables. They run on the broker's threads, so a violation is only noted.
struct FeatureSpy::Calls {
  template <class... Args>
  static bool expect(bool holds, fmt::format_string<Args...> problem, Args&&... args) {
    const std::scoped_lock lock(spy->mutex_);
    if (!holds && spy->violation_.empty()) {
      spy->violation_ = fmt::format(problem, std::forward<Args>(args)...);
    }
    return holds;
  }

  template <class Work>
  static tenon_status record_violations(Work work) noexcept {
    try {
      work();
    } catch (const std::exception& problem) {
      expect(false, "{}", problem.what());
      return TENON_INVALID;
    }
    return TENON_OK;
  }

  struct NonBlockingHook {
    explicit NonBlockingHook(const char* hook)
        : outer(std::exchange(non_blocking_hook, hook)) {
      spy->session_.calling(hook);
    }
    ~NonBlockingHook() { non_blocking_hook = outer; }
    NonBlockingHook(const NonBlockingHook&) = delete;
    NonBlockingHook& operator=(const NonBlockingHook&) = delete;
    const char* outer;
  };

  static tenon_status require_reason(const char* hook,
                                     tenon_status status,
                                     const tenon_error* err) {
    expect(status >= 0 || err->buf[0] != '\0',
           "{} failed with {} and did not say why; use tenon_fail()",
           hook,
           status_text(status));
    return status;
  }

  static bool may_declare() {
    return expect(!spy->attached_, "it declared something after attach had returned");
  }

  // What the feature calls.

  static void declare_trigger(void* ctx, tenon_str property) noexcept {
    if (may_declare()) {
      spy->triggers.emplace_back(host::text(property));
      spy->broker_.declare_trigger(ctx, property);
    }
  }
  static void declare_attribute(void* ctx, const tenon_attribute* attribute) noexcept {
    if (may_declare()) {
      spy->triggered_by_attribute |= (attribute->flags & TENON_ATTRIBUTE_TRIGGER) != 0;
      spy->broker_.declare_attribute(ctx, attribute);
    }
  }
  static void declare_claim(void* ctx, const tenon_claim* claim) noexcept {
    if (may_declare()) {
      spy->claims.push_back(claim->code);
      spy->broker_.declare_claim(ctx, claim);
    }
  }
  static void append(void* ctx,
                     std::uint64_t tenure,
                     std::uint32_t flags,
                     const tenon_record* records,
                     std::size_t stride,
                     std::size_t n,
                     tenon_append_result* out,
                     std::size_t out_stride) noexcept {
    append_from(ctx, tenure, flags, records, stride, n, out, out_stride, nullptr, 0);
  }
  static void append_from(void* ctx,
                          std::uint64_t tenure,
                          std::uint32_t flags,
                          const tenon_record* records,
                          std::size_t stride,
                          std::size_t n,
                          tenon_append_result* out,
                          std::size_t out_stride,
                          const tenon_origin* origins,
                          std::size_t origin_count) noexcept {
    if (expect(non_blocking_hook == nullptr,
               "{} called append, which blocks or deadlocks the broker there",
               non_blocking_hook != nullptr ? non_blocking_hook : "") &&
        expect(spy->leading_, "it appended before lead or after resign")) {
      spy->broker_.append_from(
          ctx, tenure, flags, records, stride, n, out, out_stride, origins, origin_count);
      return;
    }
    for (std::size_t i = 0; i < n; ++i) {
      TENON_AT_MUT(tenon_append_result, out, out_stride, i)->status = TENON_NOT_LEADER;
    }
  }

  // What the broker calls.

  static tenon_status attach(void* self,
                             const tenon_host_feature* broker,
                             tenon_error* err) noexcept {
    spy->offered_ = spy->broker_ = *broker;
    spy->offered_.declare_trigger = declare_trigger;
    spy->offered_.declare_claim = declare_claim;
    spy->offered_.declare_attribute = declare_attribute;
    spy->offered_.append = append;
    spy->offered_.append_from = append_from;
    spy->session_.calling("attach");
    const tenon_status status = spy->feature_->attach(self, &spy->offered_, err);
    spy->attached_ = true;
    return require_reason("attach", status, err);
  }
  static tenon_status on_send(void* self,
                              const tenon_record* record,
                              tenon_verdict* verdict,
                              tenon_error* err) noexcept {
    const NonBlockingHook in("on_send");
    const GuardedRecord copy(*record);
    const tenon_status status = spy->feature_->on_send(self, &copy.record, verdict, err);
    expect(status != TENON_PENDING, "on_send returned PENDING, which lets the send pass");
    expect(status >= 0 || verdict->response_code != 0,
           "on_send rejected a send with the response code 0, which is success");
    if (status >= 0 && verdict->topic.len > 0) {
      if (!expect(!copy.owns(verdict->topic.ptr),
                  "on_send diverted to a text of the record, which is gone after the call")) {
        return TENON_INVALID;
      }
      auto info = sized<tenon_topic_info>();
      expect(spy->broker_.topic(spy->broker_.ctx, verdict->topic, TENON_TOPIC_FIND, &info) >= 0,
             "on_send diverted to the topic \"{}\", which does not exist; use declare_topic",
             host::text(verdict->topic));
    }
    return require_reason("on_send", status, err);
  }
  static tenon_status admit(void* self,
                            const tenon_record* record,
                            tenon_send_receipt* receipt) noexcept {
    const NonBlockingHook in("admit");
    const GuardedRecord copy(*record);
    const tenon_status status = spy->feature_->admit(self, &copy.record, receipt);
    if (status == TENON_UNCHANGED) {
      auto log = sized<tenon_log_bounds>();
      spy->broker_.log->log_bounds(spy->broker_.log_self, &log);
      const tenon_append_result& told = receipt->result;
      if (!expect(told.phys + told.bytes <= log.end,
                  "admit gave a receipt for a place beyond the log")) {
        return TENON_OK;
      }
    }
    return status;
  }
  static void appended(void* self,
                       const tenon_record* record,
                       const tenon_send_receipt* receipt) noexcept {
    const NonBlockingHook in("appended");
    const GuardedRecord copy(*record);
    spy->feature_->appended(self, &copy.record, receipt);
  }
  static void arrived(void* self, const tenon_arrival* arrival) noexcept {
    const NonBlockingHook in("arrived");
    const GuardedBytes properties(chars_of(arrival->properties));
    tenon_arrival copy = *arrival;
    copy.properties = properties.bytes();
    spy->feature_->arrived(self, &copy);
  }
  static tenon_status serve(void* self, tenon_exchange* exchange, tenon_error* err) noexcept {
    const tenon_request* const original = exchange->request;
    std::vector<GuardedBytes> memory;
    std::vector<tenon_kv> fields;
    for (const tenon_kv& field : std::span(original->fields, original->field_count)) {
      const tenon_str key = memory.emplace_back(host::text(field.key)).str();
      fields.push_back({key, memory.emplace_back(host::text(field.value)).str()});
    }
    tenon_request request = *original;
    request.fields = fields.data();
    request.body = memory.emplace_back(chars_of(original->body)).bytes();
    exchange->request = &request;
    spy->session_.calling("serve");
    const tenon_status status = spy->feature_->serve(self, exchange, err);
    exchange->request = original;
    exchange->flags &= ~std::uint32_t{TENON_EXCHANGE_SILENT};  // the kit waits for each response
    expect(status != TENON_PENDING || exchange->ticket != 0,
           "serve returned PENDING, but its response leaves at once");
    return require_reason("serve", status, err);
  }
  static tenon_status lead(void* self,
                           std::uint64_t tenure,
                           std::uint64_t end,
                           tenon_error* err) noexcept {
    spy->leading_ = true;
    spy->session_.calling("lead");
    return spy->feature_->lead == nullptr
               ? TENON_OK
               : require_reason("lead", spy->feature_->lead(self, tenure, end, err), err);
  }
  static void resign(void* self) noexcept {
    if (spy->feature_->resign != nullptr) {
      spy->session_.calling("resign");
      spy->feature_->resign(self);
    }
    spy->leading_ = false;
    spy->session_.calling("the stop of the broker");
  }

  static tenon_status create(const char*,
                             const tenon_host*,
                             const tenon_plugin** out,
                             tenon_error*) noexcept {
    *out = &spy->plugin_;
    return TENON_OK;
  }
};

const tenon_entry* FeatureSpy::entry() noexcept {
  static constexpr const char* kOffered[] = {TENON_FEATURE_IID, TENON_STORAGE_WRAPPER_IID, nullptr};
  static const tenon_descriptor kDescriptor = [] {
    auto d = sized<tenon_descriptor>();
    d.id = kId;
    d.version = "1.0.0";
    d.interfaces = kOffered;
    return d;
  }();
  static const tenon_factory kFactory{sizeof(tenon_factory),
                                      0,
                                      []() noexcept { return std::uint32_t{1}; },
                                      [](std::uint32_t) noexcept { return &kDescriptor; },
                                      Calls::create};
  static const tenon_entry kEntry{TENON_ENTRY_MAGIC,
                                  sizeof(tenon_entry),
                                  TENON_ABI_MAJOR,
                                  TENON_ABI_MINOR,
                                  nullptr,
                                  nullptr,
                                  [](const char*) noexcept -> const void* { return &kFactory; },
                                  nullptr};
  return &kEntry;
}

FeatureSpy::FeatureSpy(const Session& session)
    : session_(session),
      subject_(session),
      feature_(subject_.interface<tenon_feature>(TENON_FEATURE_IID)),
      plugin_(sized<tenon_plugin>()),
      shown_(feature_.table) {
  spy = this;
  const auto* const wrapper = static_cast<const tenon_storage_wrapper*>(
      subject_.instance().raw_interface(TENON_STORAGE_WRAPPER_IID));
  if (wrapper != nullptr && wrapper->functions != nullptr &&
      (wrapper->functions->caps & TENON_WRAPPER_IS_FEATURE) != 0) {
    wrapper_ = wrapper;
  }
  shown_.size = sizeof shown_;
  shown_.attach = Calls::attach;
  shown_.lead = Calls::lead;
  shown_.resign = Calls::resign;
  shown_.on_send = feature_->on_send != nullptr ? Calls::on_send : nullptr;
  shown_.admit = feature_->admit != nullptr ? Calls::admit : nullptr;
  shown_.appended = feature_->appended != nullptr ? Calls::appended : nullptr;
  shown_.arrived = feature_->arrived != nullptr ? Calls::arrived : nullptr;
  shown_.serve = feature_->serve != nullptr ? Calls::serve : nullptr;
  plugin_.self = feature_.self;
  plugin_.init = [](void*, tenon_error*) noexcept { return tenon_status{TENON_OK}; };
  plugin_.activate = [](void*, tenon_error*) noexcept {
    return Calls::record_violations([] { spy->subject_.activate(); });
  };
  plugin_.deactivate = [](void*) noexcept {
    Calls::record_violations([] { spy->subject_.finish(); });
  };
  plugin_.destroy = [](void*) noexcept {};
  plugin_.get_interface = [](void*, const char* iid) noexcept -> const void* {
    if (std::string_view(iid) == TENON_STORAGE_WRAPPER_IID) {
      return spy->wrapper_;
    }
    return std::string_view(iid) == TENON_FEATURE_IID ? &spy->shown_ : nullptr;
  };
}

void FeatureSpy::require_no_violation() const {
  const std::scoped_lock lock(mutex_);
  require(violation_.empty(), "{}", violation_);
}

}  // namespace tenon::kit

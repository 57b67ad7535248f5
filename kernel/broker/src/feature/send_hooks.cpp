#include "feature/send_hooks.h"

#include "tenon/host/call.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/properties.h"
#include "tenon/record/convert.h"

#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>

namespace tenon::broker {
namespace {

/// Stands for the features that are not loaded.
constexpr FeatureSet kAbsentFeatures = FeatureSet{1} << SendHooks::kFeaturesMax;

bool concerns(FeatureSet features, const Feature& feature) noexcept {
  return ((features >> feature.index) & 1U) != 0;
}

/// Applies one feature's edits to the texts of a plan.
class PropertyEditor {
 public:
  PropertyEditor(SendPlan& plan, Arena& arena)
      : plan_(plan),
        arena_(arena) {}

  void operator()(std::string_view name, std::string_view value) {
    constexpr std::string_view kSeparators = "\x01\x02";
    if (name.empty() || name.find_first_of(kSeparators) != std::string_view::npos ||
        value.find(proto::kPropertySeparator) != std::string_view::npos) {
      malformed_ = true;
      return;
    }
    remove(plan_.properties, name);
    remove(plan_.added, name);
    if (!value.empty()) {
      plan_.added = joined({plan_.added, plan_.added.empty() ? "" : "\x02", name, "\x01", value});
      changed_ = true;
    }
  }

  /// The next feature sees what this one has added.
  void merge() {
    plan_.properties = joined({plan_.properties, "\x02", plan_.added});
    plan_.added = {};
  }
  bool changed() const noexcept { return changed_; }
  bool malformed() const noexcept { return malformed_; }

 private:
  std::string_view joined(std::initializer_list<std::string_view> parts) {
    std::size_t bytes = 0;
    for (const std::string_view part : parts) {
      bytes += part.size();
    }
    char* const begin = arena_.take_text(bytes);
    char* at = begin;
    for (const std::string_view part : parts) {
      at = std::ranges::copy(part, at).out;
    }
    return {begin, bytes};
  }

  void remove(std::string_view& text, std::string_view name) {
    if (!proto::find_property(text, name)) {
      return;
    }
    char* const begin = arena_.take_text(text.size());
    char* at = begin;
    for (proto::PropertyIterator it(text); it.next();) {
      if (it.name() != name) {
        if (at != begin) {
          *at++ = proto::kPropertySeparator;
        }
        at = std::ranges::copy(it.name(), at).out;
        *at++ = proto::kNameValueSeparator;
        at = std::ranges::copy(it.value(), at).out;
      }
    }
    text = {begin, static_cast<std::size_t>(at - begin)};
    changed_ = true;
  }

  SendPlan& plan_;
  Arena& arena_;
  bool changed_ = false;
  bool malformed_ = false;
};

/// The result is TENON_INVALID for a rejection, and TENON_INTERNAL if the feature has failed.
tenon_status ask_feature(const Feature& feature,
                         const tenon_record& record,
                         tenon_verdict& verdict,
                         tenon_error* error) {
  const host::Call call(feature.api.meter, "on_send");
  const tenon_status status =
      call.result(feature.api->on_send(feature.api.self, &record, &verdict, error), error);
  return status >= 0 ? TENON_OK : call.failed() ? TENON_INTERNAL : TENON_INVALID;
}

/// Asks one feature and takes its verdict into the plan.
std::optional<SendRejection> consult(const Feature& feature,
                                     const tenon_record& record,
                                     PropertyEditor& editor,
                                     SendPlan& plan) {
  using Code = proto::ResponseCode;
  const tenon_sink edits = host::pair_sink(editor);
  tenon_verdict verdict{};
  verdict.size = sizeof verdict;
  verdict.response_code = Code::kMessageIllegal;
  verdict.queue_id = record.queue_id;
  verdict.sys_flag = record.sys_flag;
  verdict.edits = &edits;
  verdict.producer_group = host::abi_str(plan.producer_group);
  host::ErrorBuffer error;
  if (ask_feature(feature, record, verdict, error.raw()) < 0) {
    const std::string_view remark = error.raw()->buf;
    // A rejection must not read as a success.
    return SendRejection{
        verdict.response_code == Code::kSuccess ? Code::kSystemError : verdict.response_code,
        remark.empty() ? "rejected by " + feature.instance->id() : std::string(remark)};
  }
  if (editor.malformed()) {
    return SendRejection{
        Code::kSystemError,
        feature.instance->id() + " has set a property without a name, or with the byte 1 or 2"};
  }
  plan.sys_flag = verdict.sys_flag;
  plan.reserve_bytes += std::min<std::uint32_t>(verdict.reserve_bytes, 1U << 16);
  plan.edited = plan.edited || editor.changed();
  if (verdict.topic.len == 0) {
    plan.queue_id = verdict.queue_id;
    return std::nullopt;
  }
  if ((record.flags & TENON_RECORD_BATCH) != 0) {
    return SendRejection{Code::kMessageIllegal,
                         feature.instance->id() + " cannot take this message as part of a batch"};
  }
  plan.diverted_by = &feature;
  plan.topic = host::text(verdict.topic);
  plan.diverted_queue_id = verdict.queue_id;
  return std::nullopt;
}

}  // namespace

void SendHooks::add(const Feature& feature) {
  const FeatureSet bit = FeatureSet{1} << feature.index;
  features_.push_back(&feature);
  for (const std::string& name : feature.declared.triggers) {
    triggers_.add(name, bit);
  }
  if (feature.api->admit != nullptr || feature.api->appended != nullptr) {
    admitting_ |= bit;
  }
}

bool SendHooks::has(std::string_view plugin_id) const {
  return std::ranges::any_of(features_,
                             [&](const Feature* f) { return f->instance->id() == plugin_id; });
}

void SendHooks::seal() {
  for (const Demand& demand : demands()) {
    const auto honours = [&](const Feature* feature) {
      return feature->api->on_send != nullptr && concerns(triggers_.of(demand.property), *feature);
    };
    if (std::ranges::none_of(features_, honours)) {
      triggers_.add(demand.property, kAbsentFeatures);
      unmet_.push_back(demand);
    }
  }
}

std::optional<std::string> SendHooks::unmet(FeatureSet concerned,
                                            const tenon_record& record) const {
  if ((concerned & kAbsentFeatures) == 0) {
    return std::nullopt;
  }
  const std::string_view properties = record::text_of(record.properties);
  for (const Demand& demand : unmet_) {
    const auto value = proto::find_property(properties, demand.property);
    if (value && demand.asks(*value, host::text(record.topic), properties)) {
      return fmt::format(
          "a message with the property {} needs the feature {}, which this broker runs without",
          demand.property,
          demand.feature);
    }
  }
  return std::nullopt;
}

std::optional<SendRejection> SendHooks::check_diversion(std::string_view topic,
                                                        const SendPlan& plan) const {
  const Feature& feature = *plan.diverted_by;
  if ((feature.api->caps & TENON_FEATURE_ROUTES) != 0) {
    return std::nullopt;
  }
  for (const Demand& demand : demands()) {
    if (const auto value = proto::find_property(plan.properties, demand.property);
        value && demand.asks(*value, topic, plan.properties)) {
      return SendRejection{proto::ResponseCode::kMessageIllegal,
                           fmt::format("{} diverts this message, and cannot honour its property {}",
                                       feature.instance->id(),
                                       demand.property)};
    }
  }
  return std::nullopt;
}

std::optional<SendRejection> SendHooks::on_send(tenon_record record,
                                                Arena& arena,
                                                SendPlan& plan) const {
  plan.properties = record::text_of(record.properties);
  plan.sys_flag = record.sys_flag;
  plan.queue_id = record.queue_id;
  auto remark = unmet(plan.concerned, record);
  for (std::size_t i = 0; !remark && i < features_.size(); ++i) {
    const Feature& feature = *features_[i];
    if (!concerns(plan.concerned, feature) || feature.api->on_send == nullptr) {
      continue;
    }
    PropertyEditor editor(plan, arena);
    if (auto rejection = consult(feature, record, editor, plan);
        rejection || plan.diverted_by != nullptr) {
      return rejection ? rejection : check_diversion(host::text(record.topic), plan);
    }
    record.sys_flag = plan.sys_flag;
    record.queue_id = plan.queue_id;
    if (editor.changed()) {
      editor.merge();
      record.properties = record::bytes_of(plan.properties);
      plan.concerned |= triggers_.in(plan.properties);
      remark = unmet(plan.concerned, record);
    }
  }
  if (remark) {
    return SendRejection{proto::ResponseCode::kSystemError, std::move(*remark)};
  }
  return std::nullopt;
}

tenon_status SendHooks::route(const Feature& from,
                              const tenon_record& record,
                              tenon_verdict& verdict,
                              tenon_error* error) const {
  const FeatureSet concerned = triggers_.in(record::text_of(record.properties));
  if (const auto remark = unmet(concerned, record)) {
    verdict.response_code = proto::ResponseCode::kSystemError;
    return tenon_fail_str(error, TENON_UNSUPPORTED, host::abi_str(*remark));
  }
  for (std::size_t i = from.index + 1; i < features_.size() && verdict.topic.len == 0; ++i) {
    const Feature& feature = *features_[i];
    if (!concerns(concerned, feature) || feature.api->on_send == nullptr) {
      continue;
    }
    if (const tenon_status status = ask_feature(feature, record, verdict, error); status < 0) {
      return status;
    }
  }
  return TENON_OK;
}

bool SendHooks::admit(FeatureSet features,
                      const tenon_record& record,
                      tenon_send_receipt& receipt) const noexcept {
  for (const Feature* feature : features_) {
    if (concerns(features, *feature) && feature->api->admit != nullptr) {
      tenon_send_receipt filled = receipt;
      const host::Call call(feature->api.meter, "admit");
      if (feature->api->admit(feature->api.self, &record, &filled) == TENON_UNCHANGED) {
        receipt = filled;
        return false;
      }
    }
  }
  return true;
}

void SendHooks::appended(FeatureSet features,
                         const tenon_record& record,
                         const tenon_send_receipt& receipt) const noexcept {
  for (const Feature* feature : features_) {
    if (concerns(features, *feature) && feature->api->appended != nullptr) {
      const host::Call call(feature->api.meter, "appended");
      feature->api->appended(feature->api.self, &record, &receipt);
    }
  }
}

void SendHooks::annotate(const Feature& feature, std::string_view properties, ResponseFields& out) {
  auto put = [&out](std::string_view key, std::string_view value) { out.emplace_back(key, value); };
  const tenon_sink fields = host::pair_sink(put);
  const host::Call call(feature.api.meter, "annotate");
  feature.api->annotate(feature.api.self, record::bytes_of(properties), &fields);
}

}  // namespace tenon::broker

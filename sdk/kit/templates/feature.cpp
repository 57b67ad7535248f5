// A feature: keeps messages with a high property RISK from their consumers, in a topic of its own.
// [plug-in]
#include <charconv>
#include <tenon/plugin.hpp>

namespace plugin = tenon::plugin;

class Feature {
 public:
  static constexpr plugin::About kAbout{
      .id = "org.example.template", .version = "1.0.0", .doc = "sets risky messages aside"};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("risk_max", TENON_TYPE_INT, "5", "highest RISK that is delivered")};
  using Interfaces = plugin::Offers<plugin::Feature>;

  explicit Feature(plugin::Host& host)
      : risk_max_(host.config().get("risk_max", 5)) {}

  tenon_status attach(const tenon_host_feature* broker, tenon_error*) const {
    broker->declare_trigger(broker->ctx, plugin::str("RISK"));
    broker->declare_topic(broker->ctx, plugin::str(kTopic), 1);
    return TENON_OK;
  }

  tenon_status on_send(const tenon_record* record, tenon_verdict* verdict, tenon_error* err) const {
    tenon_str text{};
    tenon_prop_find(record->properties, plugin::str("RISK"), &text);
    int risk = 0;
    const auto [end, error] = std::from_chars(text.ptr, text.ptr + text.len, risk);
    if (error != std::errc{} || end != text.ptr + text.len || risk < 0 || risk > 9) {
      return plugin::fail(err, TENON_INVALID, "RISK must be from 0 to 9");
    }
    if (risk > risk_max_) {
      verdict->topic = plugin::str(kTopic);
      verdict->queue_id = 0;
    }
    return TENON_OK;
  }

 private:
  static constexpr std::string_view kTopic = "Quarantine";

  int risk_max_;
};

TENON_PLUGINS(Feature);
// [/plug-in]

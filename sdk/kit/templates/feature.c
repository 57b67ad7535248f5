/* A feature: keeps messages with a high property RISK from their consumers, in a topic of its own. */
#include <tenon/abi/feature.h>
#include <tenon/abi/options.h>

#define OPTIONS(X) X(INT, risk_max, 5, "highest RISK that is delivered")
TENON_DECLARE_OPTIONS(OPTIONS)

static const char topic[] = "Quarantine";

static tenon_status attach(void* self, const tenon_host_feature* broker, tenon_error* err) {
  (void)self, (void)err;
  broker->declare_trigger(broker->ctx, tenon_str_of("RISK"));
  broker->declare_topic(broker->ctx, tenon_str_of(topic), 1);
  return TENON_OK;
}

static tenon_status on_send(void* self,
                            const tenon_record* record,
                            tenon_verdict* verdict,
                            tenon_error* err) {
  const tenon_options* options = self;
  tenon_str risk = {0};
  tenon_prop_find(record->properties, tenon_str_of("RISK"), &risk);
  if (risk.len != 1 || risk.ptr[0] < '0' || risk.ptr[0] > '9') {
    return tenon_fail(err, TENON_INVALID, "RISK must be from 0 to 9");
  }
  if (risk.ptr[0] - '0' > options->risk_max) {
    verdict->topic = tenon_str_of(topic);
    verdict->queue_id = 0;
  }
  return TENON_OK;
}

static const tenon_feature feature = {.size = sizeof feature, .attach = attach, .on_send = on_send};

TENON_PLUGIN_WITH_OPTIONS("org.example.template",
                          "1.0.0",
                          "sets risky messages aside",
                          TENON_FEATURE_IID,
                          feature,
                          OPTIONS,
                          NULL)

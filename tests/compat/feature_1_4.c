/* A feature that uses what ABI 1.4 added and no example shows: it judges attributes, takes resets of
 * offsets, and reports the number of each topic's queues through the inspector. */
#include <string.h>
#include <tenon/abi/feature.h>
#include <tenon/abi/inspector.h>
#include <tenon/abi/options.h>

#define OPTIONS(X) X(STRING, topic, "Fixed", "its attributes and offsets stay as they are")
TENON_DECLARE_OPTIONS(OPTIONS)

static int is_fixed(const tenon_options* options, tenon_str topic) {
  return topic.len == options->topic.len && memcmp(topic.ptr, options->topic.ptr, topic.len) == 0;
}

static tenon_status attach(void* self, const tenon_host_feature* broker, tenon_error* err) {
  (void)self, (void)err;
  broker->declare_capability(broker->ctx, tenon_str_of("org.example.fixed"));
  return TENON_OK;
}

static tenon_status check_attributes(void* self,
                                     const tenon_attribute_change* change,
                                     tenon_error* err) {
  return change->table == TENON_CONFIG_TOPIC && change->before.len > 0 &&
                 is_fixed(self, change->name)
             ? tenon_fail(err, TENON_INVALID, "its attributes are fixed")
             : TENON_OK;
}

static tenon_status reset_requested(void* self, const tenon_offset_reset* reset, tenon_error* err) {
  return is_fixed(self, reset->topic) ? tenon_fail(err, TENON_INVALID, "its offsets are fixed")
                                      : TENON_NOT_FOUND;
}

static void put_topic(void* ctx, const void* row) {
  const tenon_metric_sink* out = ctx;
  const tenon_topic_row* topic = row;
  const tenon_kv label = {tenon_str_of("topic"), topic->name};
  const tenon_metric metric = {.size = sizeof metric,
                               .kind = TENON_METRIC_GAUGE,
                               .name = tenon_str_of("example_queues"),
                               .help = tenon_str_of("queues of a topic"),
                               .labels = &label,
                               .label_count = 1,
                               .value = topic->write_queue_count};
  out->put(out->ctx, &metric);
}

static void detailed_metrics(void* self,
                             const tenon_inspector* inspector,
                             uint32_t detail,
                             const tenon_metric_sink* out) {
  const tenon_row_sink rows = {.size = sizeof rows, .ctx = (void*)out, .put = put_topic};
  (void)self, (void)detail;
  inspector->topics(inspector->ctx, NULL, &rows);
}

static const tenon_feature feature = {.size = sizeof feature,
                                      .attach = attach,
                                      .check_attributes = check_attributes,
                                      .reset_requested = reset_requested,
                                      .detailed_metrics = detailed_metrics};

TENON_PLUGIN_WITH_OPTIONS("org.example.fixed",
                          "1.0.0",
                          "keeps the attributes and offsets of a topic as they are",
                          TENON_FEATURE_IID,
                          feature,
                          OPTIONS,
                          NULL)

/* A feature that uses what ABI 1.5 added and no other recorded plug-in does. */
#include <tenon/abi/allocators.h>
#include <tenon/abi/feature.h>
#include <tenon/abi/options.h>

#define OPTIONS(X)                                                   \
  X(STRING, topic, "Origin", "the topic that its records stem from") \
  X(INT, held, 0, "the log stays from this position on")
TENON_DECLARE_OPTIONS(OPTIONS)

enum { APPEND = 7011, INVOKE, ALLOCATORS, ALL_TOPICS = 21 };

static tenon_host_feature broker;
static const tenon_host* host_of(void* self);

static tenon_status attach(void* self, const tenon_host_feature* offered, tenon_error* err) {
  (void)self, (void)err;
  tenon_adopt(&broker, sizeof broker, offered);
  broker.declare_trigger(broker.ctx, tenon_str_of("WHO"));
  for (int32_t code = APPEND; code <= ALLOCATORS; ++code) {
    const tenon_claim claim = {.size = sizeof claim, .code = code, .lane = TENON_LANE_ADMIN};
    broker.declare_claim(broker.ctx, &claim);
  }
  return TENON_OK;
}

static tenon_status on_send(void* self,
                            const tenon_record* record,
                            tenon_verdict* verdict,
                            tenon_error* err) {
  const tenon_kv sender = {tenon_str_of("WHO"), verdict->producer_group};
  (void)self, (void)record, (void)err;
  verdict->edits->put(verdict->edits->ctx, &sender, 1);
  return TENON_OK;
}

/* Appends to the topic what stems from its first life. */
static tenon_status append(const tenon_options* options) {
  const tenon_origin origin = {.topic = options->topic};
  tenon_feature_state state = {.size = sizeof state};
  tenon_append_result result = {0};
  broker.state(broker.ctx, &state);
  const tenon_record record = {.topic = options->topic,
                               .born_host = state.store_host,
                               .store_host = state.store_host,
                               .count = 1};
  broker.append_from(
      broker.ctx, state.tenure, 0, &record, sizeof record, 1, &result, sizeof result, &origin, 1);
  return result.status;
}

static tenon_status serve(void* self, tenon_exchange* exchange, tenon_error* err) {
  if (exchange->request->code == APPEND) {
    const tenon_status status = append(self);
    return status == TENON_NOT_FOUND ? tenon_fail(err, status, "its origin is deleted") : status;
  }
  if (exchange->request->code == INVOKE) {
    const tenon_invoke request = {.size = sizeof request, .code = ALL_TOPICS, .timeout_ms = 60000};
    return broker.invoke(broker.ctx, &request, &exchange->response_code, exchange->out, err);
  }
  const tenon_host* host = host_of(self);
  const tenon_host_allocators* allocators =
      host->get_interface(host->ctx, TENON_HOST_ALLOCATORS_IID);
  allocators->list(allocators->ctx, exchange->out);
  return TENON_OK;
}

static void holds(void* self, const tenon_queue_sink* out) {
  const tenon_options* options = self;
  out->put(out->ctx, options->topic, 0, options->held);
}

static const tenon_feature feature = {
    .size = sizeof feature, .attach = attach, .on_send = on_send, .serve = serve, .holds = holds};

TENON_PLUGIN_WITH_OPTIONS("org.example.derived",
                          "1.0.0",
                          "appends records that stem from a topic",
                          TENON_FEATURE_IID,
                          feature,
                          OPTIONS,
                          NULL)

static const tenon_host* host_of(void* self) {
  return ((const tenon_options_instance*)self)->host;
}

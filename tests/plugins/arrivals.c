/* A feature that takes whole batches, and prints each arrival. */
#include <stdio.h>
#include <tenon/abi/feature.h>
#include <tenon/abi/options.h>

#define OPTIONS(X) X(STRING, topic, "*", "the topic that it watches")
TENON_DECLARE_OPTIONS(OPTIONS)

static tenon_status attach(void* self, const tenon_host_feature* broker, tenon_error* err) {
  const tenon_options* options = self;
  (void)err;
  broker->declare_watch(broker->ctx, options->topic);
  return TENON_OK;
}

static void arrived(void* self, const tenon_arrival* arrival) {
  (void)self;
  fprintf(stderr,
          "arrival of a %s at %lld\n",
          (arrival->flags & TENON_WHOLE_BATCH) != 0 ? "batch" : "message",
          (long long)arrival->queue_offset);
}

static const tenon_feature feature = {.size = sizeof feature,
                                      .caps = TENON_FEATURE_WHOLE_BATCHES,
                                      .attach = attach,
                                      .arrived = arrived};

TENON_PLUGIN_WITH_OPTIONS(
    "test.arrivals", "1.0.0", "prints arrivals", TENON_FEATURE_IID, feature, OPTIONS, NULL)

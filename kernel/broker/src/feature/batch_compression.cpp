#include "feature/batch_compression.h"

#include "log/log.h"
#include "tables/topics.h"

#include <fmt/format.h>

namespace tenon::broker {

namespace {

constexpr const char* kObstacle =
    "this broker's storage, or a wrapper of it, does not support compressed batches";

}  // namespace

void declare_batch_compression(FeatureHost& host) {
  const bool supported = host.deps().log.takes_packed_batches();
  if (supported) {
    host.capabilities().add(kBatchCompression);
  }
  // Fixed, as a node that cannot read the topic's records must stay out for as long as they exist.
  host.deps().topics.attribute_rules().add(
      {.key = kBatchCompression,
       .values = "true false",
       .neutral = "false",
       .flags = TENON_ATTRIBUTE_FIXED,
       .guard = [&host, supported] {
         return supported ? host.capabilities().check_all(kBatchCompression)
                          : Error{Errc::kUnsupported, kObstacle};
       }});
}

Result<> check_packed_topics(const FeatureDeps& deps) {
  Result<> checked = ok();
  deps.topics.published().get()->for_each([&](const TopicPtr& topic) {
    if (topic->packs_batches() && !deps.log.takes_packed_batches()) {
      checked = Error{Errc::kConflict,
                      fmt::format("topic {} has {}, but {}: start without that plug-in, and "
                                  "replace it or delete the topic",
                                  topic->name(),
                                  kBatchCompression,
                                  kObstacle)};
    }
  });
  return checked;
}

}  // namespace tenon::broker

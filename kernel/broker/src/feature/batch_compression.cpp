#include "feature/batch_compression.h"

#include "log/log.h"
#include "tables/topics.h"

#include <fmt/format.h>

#include <utility>

namespace tenon::broker {

std::string obstacle_to_packing(const FeatureDeps& deps, const std::deque<Feature>& features) {
  constexpr std::uint16_t kFirstAbiMinor = 5;
  if (!deps.log.takes_packed_batches()) {
    return "this broker's storage, or a wrapper of it, does not support compressed batches";
  }
  for (const Feature& feature : features) {
    if (feature.instance->plugin().abi_minor < kFirstAbiMinor) {
      return fmt::format(
          "{} is built for a plug-in ABI before 1.5, which has no compressed batches",
          feature.instance->id());
    }
  }
  return {};
}

void declare_batch_compression(FeatureHost& host, std::string obstacle) {
  if (obstacle.empty()) {
    host.capabilities().add(kBatchCompression);
  }
  // Fixed, as a node that cannot read the topic's records must stay out for as long as they exist.
  host.deps().topics.attribute_rules().add({.key = kBatchCompression,
                                            .values = "true false",
                                            .neutral = "false",
                                            .flags = TENON_ATTRIBUTE_FIXED,
                                            .guard = [&host, own = std::move(obstacle)] {
                                              return own.empty() ? host.capabilities().check_all(
                                                                       kBatchCompression)
                                                                 : Error{Errc::kUnsupported, own};
                                            }});
}

Result<> check_packed_topics(const FeatureDeps& deps, const std::string& obstacle) {
  Result<> checked = ok();
  deps.topics.published().get()->for_each([&](const TopicPtr& topic) {
    if (topic->packs_batches() && !obstacle.empty()) {
      checked = Error{Errc::kConflict,
                      fmt::format("topic {} has {}, but {}: start without that plug-in, and "
                                  "replace it or delete the topic",
                                  topic->name(),
                                  kBatchCompression,
                                  obstacle)};
    }
  });
  return checked;
}

}  // namespace tenon::broker

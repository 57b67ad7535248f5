#include "tables/light_topics.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/message.h"

#include <memory>
#include <string>
#include <utility>

namespace tenon::broker {

bool is_light_name(std::string_view name) noexcept {
  return name.starts_with(kLightPrefix) && name.size() > kLightPrefix.size() &&
         name.size() <= proto::kTopicMaxBytes && name.find('/') == std::string_view::npos &&
         name.find('\0') == std::string_view::npos;
}

const Topic* LightTopics::find(std::string_view name) {
  if (max_ == 0 || !is_light_name(name)) {
    return nullptr;
  }
  const std::scoped_lock lock(mutex_);
  if (const auto known = topics_.find(name); known != topics_.end()) {
    return known->second.get();
  }
  if (topics_.size() >= max_) {
    if (!std::exchange(warned_, true)) {
      log_warn("broker",
               "pulls of further LMQ queues are rejected; raise the storage option "
               "light_queues_max = {} topic={}",
               max_,
               quote_if_needed(name));
    }
    return nullptr;
  }
  proto::TopicConfig config;
  config.name = std::string(name);
  config.read_queue_count = 1;
  config.write_queue_count = 1;
  auto topic = std::make_shared<const Topic>(std::move(config));
  return topics_.emplace(topic->name(), topic).first->second.get();
}

}  // namespace tenon::broker

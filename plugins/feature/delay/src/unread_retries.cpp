#include "unread_retries.h"

#include "tenon/feature/holds.h"
#include "tenon/feature/own_retention.h"
#include "tenon/proto/json.h"
#include "tenon/proto/topics.h"

#include <algorithm>

namespace tenon::feature {

void UnreadRetries::list_topics(const Broker& broker) {
  topics_.clear();
  visit_settings(broker, TENON_CONFIG_TOPIC, {}, [&](std::string_view name, std::string_view json) {
    if (!name.starts_with(proto::kRetryPrefix) || has_own_retention(broker, name) ||
        settings_named(broker, TENON_CONFIG_GROUP, proto::group_of_failed(name)).empty()) {
      return;
    }
    if (const auto document = proto::JsonDocument::parse(json)) {
      const std::int64_t count = document.value().root()["readQueueNums"].integer().value_or(0);
      topics_.push_back({std::string(name),
                         static_cast<std::uint32_t>(std::clamp<std::int64_t>(count, 0, 65'536))});
    }
  });
}

void UnreadRetries::hold(Broker& broker, const tenon_queue_sink& out) {
  if (broker.flag("retention.keep_unconsumed")) {
    return;
  }
  if (const std::uint64_t version = broker.log().state().config_version;
      config_version_ != version) {
    list_topics(broker);
    config_version_ = version;
  }
  const tenon_host_feature& api = broker.api();
  for (const auto& [name, queue_count] : topics_) {
    for (std::uint32_t id = 0; id < queue_count; ++id) {
      const std::int64_t committed =
          api.offset(api.ctx, plugin::str(proto::group_of_failed(name)), plugin::str(name), id);
      hold_from(broker.log(), name, id, committed, out);
    }
  }
}

}  // namespace tenon::feature

// Retries that have reached their consumer group's retry topic hold the log until it has read them. With
// retention.keep_unconsumed the broker sees to that, as for any topic.
#pragma once

#include "tenon/feature/broker.h"

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tenon::feature {

/// Thread: one at a time, which may block.
class UnreadRetries {
 public:
  void hold(Broker& broker, const tenon_queue_sink& out);

 private:
  struct RetryTopic {
    std::string name{};
    std::uint32_t queue_count = 0;
  };

  void list_topics(const Broker& broker);

  std::optional<std::uint64_t> config_version_{};
  std::vector<RetryTopic> topics_{};  ///< of existing groups, and with the broker's retention
};

}  // namespace tenon::feature

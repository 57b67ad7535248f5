// The finding about consumer groups whose members do not follow the attribute `allocator`.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/plugin/findings.hpp"

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>

namespace tenon::pop {

/// Thread: any.
class IgnoredAllocators {
 public:
  explicit IgnoredAllocators(feature::Broker& broker)
      : broker_(broker) {}

  void list_findings(const plugin::FindingSink& out);

 private:
  void read_attributes();

  feature::Broker& broker_;
  std::mutex mutex_{};
  std::map<std::string, std::string> attributes_{};  ///< by consumer group
  std::optional<std::uint64_t> config_version_{};
  std::uint64_t read_from_ns_ = 0;
};

}  // namespace tenon::pop

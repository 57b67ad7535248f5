// Which plug-ins a store's tables and log were last used with, in <store_root>/config/strategy. A
// start with others is refused where consumers would miss messages. A store without the file, as
// RocketMQ and releases up to 1.2.0 leave it, is judged by its other files.
#pragma once

#include "role/role_deps.h"

#include "tenon/base/result.h"
#include "tenon/broker/broker.h"

#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

struct Strategy {
  /// Whose log may be longer than this store's.
  enum class Follows : std::uint8_t { kNobody, kMaster, kElected };

  std::string storage{};
  std::vector<std::string> wrappers{};
  Follows follows = Follows::kNobody;
  bool operator==(const Strategy&) const = default;
};

/// One line: the CRC-32 of the rest, a blank, and JSON.
std::string encode(const Strategy& strategy);
/// @return kCorrupt; kIncompatible for a later version
Result<Strategy> decode_strategy(std::string_view line);
/// Whether the label says that the store was last that of a replica in a pair.
bool followed_a_master(const BrokerConfig& config);

/// Thread: that of the start; note() and release() on any that may block.
class StoreLabel {
 public:
  explicit StoreLabel(RoleDeps deps)
      : d_(deps) {}

  /// With the tables loaded and the replication bound, before the log recovers.
  Result<> check(host::PluginRegistry& registry, const PluginSlots& slots);
  /// Once it has recovered, before anything is changed.
  Result<> claim();
  /// @param trails  as Role::may_trail()
  void note(std::optional<bool> trails);
  /// At a stop: a store without messages belongs to nobody.
  void release();

 private:
  Result<> check_wrappers() const;
  Result<> check_role() const;
  void save();

  const RoleDeps d_;
  std::mutex mutex_{};
  std::optional<Strategy> stored_{};
  Strategy running_{};
  bool claimed_ = false;
  bool warned_ = false;
};

}  // namespace tenon::broker

// One loaded feature (tenon/abi/feature.h) and what it has declared.
#pragma once

#include "feature/checkpoints.h"
#include "tables/attributes.h"

#include "tenon/abi/feature.h"
#include "tenon/host/call.h"
#include "tenon/host/pairs.h"
#include "tenon/host/plugin_registry.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <string>
#include <vector>

namespace tenon::broker {

class FeatureHost;

struct Claim {
  std::int32_t code = 0;
  std::uint32_t lane = TENON_LANE_QUERY;
  bool mirrored = false;
  std::int32_t replica_code = 0;  ///< 0 = a replica serves it
  std::string replica_remark{};
  bool polls = false;
  bool parks = false;
};

struct OwnTopic {
  std::string name{};
  std::uint32_t queue_count = 0;
};

struct Declarations {
  std::vector<std::string> triggers{};
  std::vector<std::string> watched{};
  std::vector<OwnTopic> topics{};
  std::vector<Claim> claims{};
  std::vector<CheckpointKind> checkpoints{};
  std::vector<AttributeRule> attributes{};
  std::vector<std::string> capabilities{};
};

/// Its address is the `ctx` of its host table. Immutable once it is attached.
struct Feature {
  FeatureHost& host;
  std::size_t index = 0;  ///< in the order of sends
  bool attached = false;
  Declarations declared{};
  tenon_host_feature table{};
  host::Interface<tenon_feature> api{};
  std::shared_ptr<host::Instance> instance{};  ///< last: it uses the table until it is destroyed
};

/// Calls a member of a feature whose last parameter takes an error. A missing member succeeds.
template <class Member, class... Args>
Result<> call_feature(const Feature& feature,
                      Member tenon_feature::* member,
                      const char* name,
                      host::Budget budget,
                      Args... args) {
  if (feature.api.table.*member == nullptr) {
    return ok();
  }
  host::ErrorBuffer error;
  const host::Call call(feature.api.meter->plugin(), name, budget);
  const tenon_status status = (feature.api.table.*member)(feature.api.self, args..., error.raw());
  return status < 0 ? Result<>(error.make_error(status)) : ok();
}

/// Writes as much of a struct as the caller knows, but for its size.
template <class T>
void give(T own, T* theirs) noexcept {
  own.size = theirs->size;
  std::memcpy(theirs, &own, std::min<std::size_t>(own.size, sizeof own));
}

}  // namespace tenon::broker

// Requests to tenon.feature.mirror. Since release 1.3. plugins/feature/mirror/README.md has their fields.
#pragma once

#include <cstdint>
#include <string_view>

namespace tenon::proto {

struct MirrorCode {
  enum : std::int32_t { kStatus = 9110, kChange = 9111 };
};

/// The topics that a mirror follows or collects have it. Only the mirror sets and removes it.
inline constexpr std::string_view kMirrorAttribute = "mirror";

}  // namespace tenon::proto

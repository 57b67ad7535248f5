// The flags that the broker gives the function `compile` of a filter plug-in.
#pragma once

#include <cstdint>

namespace tenon::proto {

/// The consumer group had stored this text, and the plug-in has rejected it without the flag. It should
/// take the text if an earlier release did, and warn of it.
inline constexpr std::uint32_t kCompileStored = 1;

}  // namespace tenon::proto

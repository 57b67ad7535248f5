// What fastjson and other libraries write beyond standard JSON. Thread: any.
#pragma once

#include "tenon/base/result.h"

#include <cstddef>
#include <string>
#include <string_view>

namespace tenon::proto {

inline constexpr std::size_t kJsonDepthMax = 64;

struct JsonDialect {
  std::size_t depth_max = kJsonDepthMax;
  /// NaN becomes [], which is not null and equals nothing, and Infinity becomes 1e999. Otherwise
  /// NaN becomes null, and Infinity is an error.
  bool non_finite = false;
};

/// Rewrites these as standard JSON, in linear time: single quotes, bare names, keys that are no
/// strings (their JSON text becomes the key), extra commas, comments, raw control characters, half
/// surrogates, 1L, 1.5F, Set[1], new Date(1), x'01' and NaN.
/// @return kLimit for deeper nesting, kInvalid if the text is not even that
Result<std::string> normalize_json(std::string_view text, const JsonDialect& dialect = {});

/// For JSON that people and their scripts write, where a guess does more harm than an error.
/// Rejects what JsonDocument::parse() would read as something else than it says: NaN and undefined
/// as null, 5S as 5, and the last of two members with one name.
/// @return an error with the reason and the member, also for wrong syntax
Result<> check_unambiguous_json(std::string_view text);

}  // namespace tenon::proto

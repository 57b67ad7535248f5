// Light queues as topics: %LMQ%name has one queue and no entry in the table of topics; messages enter
// it by a property if the storage does that (spec: broker §19.10).
#pragma once

#include "tenon/record/lmq.h"

#include <string_view>

namespace tenon::broker {

inline constexpr std::string_view kLightPrefix = record::kLmqPrefix;
inline constexpr std::string_view kOtherLmqs = "%LMQ%/";  ///< see tenon_storage.drop_lmqs

/// A name that can be a light queue's.
inline bool is_light_name(std::string_view name) noexcept {
  return record::is_lmq_name(name);
}
/// The LMQ of a lite topic, or a key that begins with its name. These come and go in great numbers.
inline bool is_lite_lmq(std::string_view name) noexcept {
  return name.starts_with("%LMQ%$");
}

}  // namespace tenon::broker

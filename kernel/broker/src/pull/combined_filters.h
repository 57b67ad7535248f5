// Filters that are made of others. A null filter matches everything, here as elsewhere.
#pragma once

#include "pull/filter.h"

#include <vector>

namespace tenon::broker {

FilterPtr matching_any(std::vector<FilterPtr> parts);
FilterPtr matching_all(std::vector<FilterPtr> parts);
FilterPtr matching_none(std::vector<FilterPtr> parts);
/// Judges a retry by the filter of the topic that it was sent to. It does not match without one.
FilterPtr matching_by_origin(TextMap<FilterPtr> by_topic);

}  // namespace tenon::broker

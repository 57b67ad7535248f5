// The attribute filter.type, which hands a consumer group's SQL subscriptions to another filter.
#pragma once

#include "feature/feature_host.h"

namespace tenon::broker {

void declare_filter_type(FeatureHost& host);

}  // namespace tenon::broker

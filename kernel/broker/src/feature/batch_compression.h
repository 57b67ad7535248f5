// The topic attribute batch.compression, which needs every node of a group and the storage of each.
#pragma once

#include "feature/feature_host.h"

namespace tenon::broker {

void declare_batch_compression(FeatureHost& host);
/// Once the tables are loaded. @return kConflict if a storage that cannot read such batches would meet them
Result<> check_packed_topics(const FeatureDeps& deps);

}  // namespace tenon::broker

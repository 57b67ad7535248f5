// The topic attribute batch.compression, which needs every node of a group and all of their plug-ins.
#pragma once

#include "feature/feature_host.h"

#include <deque>
#include <string>

namespace tenon::broker {

/// The plug-in of this node that could not read a compressed batch; empty if there is none.
std::string obstacle_to_packing(const FeatureDeps& deps, const std::deque<Feature>& features);
void declare_batch_compression(FeatureHost& host, std::string obstacle);
/// Once the tables are loaded. @return kConflict if that plug-in would meet such batches
Result<> check_packed_topics(const FeatureDeps& deps, const std::string& obstacle);

}  // namespace tenon::broker

// A replica gets the log apart from the tables. So it may be promoted with compressed batches of a
// topic, but without the attribute that keeps the log from nodes that cannot read them.
#pragma once

#include "log/log.h"
#include "tables/topics.h"

#include "tenon/base/result.h"

#include <cstdint>

namespace tenon::broker {

/// Gives batch.compression to the topics that have packed batches from `phys` on.
Result<> recover_packed_topics(const Log& log, Topics& topics, std::uint64_t phys);

}  // namespace tenon::broker

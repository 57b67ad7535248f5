// Rewrites a topic's objects: merges small ones, and leaves out what compaction removes.
#pragma once

#include "output.h"

namespace tenon::archive {

bool is_merge_due(const Context& context, const ArchivedTopic& entry);
/// After an error the entry is as it was. @return whether it has to be published
Result<bool> merge_topic(Output& output, std::string_view topic, ArchivedTopic& entry);

}  // namespace tenon::archive

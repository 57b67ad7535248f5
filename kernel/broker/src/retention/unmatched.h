// Java's lite pull consumer commits only behind a message that it has got. If its filter rarely matches,
// the offset stands still, although the group needs nothing of what it has pulled since.
#pragma once

#include "pull/pull_engine.h"
#include "retention/readers.h"

namespace tenon::broker {

/// Notes how far the messages behind the offset were pulled and did not match; see Readers::needed_from().
/// Thread: a worker, on a master.
void note_unmatched(const Readers& readers,
                    const PullEngine& pulls,
                    const GroupQueue& place,
                    tenon_queue queue);

}  // namespace tenon::broker

#include "retention/unmatched.h"

#include <algorithm>

namespace tenon::broker {

void note_unmatched(const Readers& readers,
                    const PullEngine& pulls,
                    const GroupQueue& place,
                    tenon_queue queue) {
  Offsets& offsets = readers.offsets;
  const SubscriptionPtr wanted = readers.consumers.pull_view(place.group, place.topic).subscription;
  if (wanted == nullptr || wanted->filter == nullptr ||
      readers.consumers.has_mismatch(place.group)) {
    return;
  }
  const std::int64_t committed = offsets.query(place.group, place.topic, place.queue_id);
  const std::int64_t from = readers.needed_from(place.group, place.topic)[place.queue_id];
  const std::int64_t pulled = offsets.positions().find(place).next_offset;
  std::int64_t next = from;
  while (next < pulled) {
    PullResult result;
    pulls.read({.queue = queue,
                .offset = next,
                .max_count = 1,
                .filter = wanted->filter.get(),
                .may_block = true},
               result);
    if (result.failed || result.status != PullStatus::kNoMatchedMessage ||
        result.next_offset <= next) {
      break;
    }
    next = std::min(result.next_offset, pulled);
  }
  if (next > from && committed == offsets.query(place.group, place.topic, place.queue_id) &&
      offsets.has_room_for_notes()) {
    offsets.set_note(Note::kUnmatchedTo, place, next, Offsets::Keep::kLikeCommit);
    offsets.set_note(Note::kUnmatchedFrom, place, committed, Offsets::Keep::kLikeCommit);
  }
}

}  // namespace tenon::broker

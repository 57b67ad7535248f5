// This file finds where collecting resumes after the source has replaced messages.
//
// A queue loses only its end. So if the source still has a copied record, the records before it are
// also the ones that were copied. Only a mark with an exact time shows that.
#include "copier.h"

#include <algorithm>
#include <utility>

namespace tenon::mirror {
namespace {

/// The offset is -1 unless the local record is a copy from this queue of the source.
Mark original_of(const proto::MessageView& local,
                 std::string_view topic,
                 std::uint32_t id,
                 std::int64_t since) {
  if (local.topic == kWaitingTopic) {
    const auto kept = proto::decode_message(local.body);
    return kept && kept.value().topic == topic && std::cmp_equal(kept.value().queue_id, id)
               ? mark_of(kept.value())
               : Mark{};
  }
  const Mark mark = mark_in(local, since);
  return mark.has_exact_time ? mark : Mark{};
}

tenon_queue copies_of(const feature::Log& log,
                      std::string_view topic,
                      std::uint32_t id,
                      bool waits) {
  return waits ? log.find_queue(kWaitingTopic, 0) : log.find_queue(topic, id);
}

}  // namespace

void Copier::begin_rewind(const Place& at, const Pulled& pulled) {
  const feature::Log& log = local_.log();
  const std::int64_t end = log.bounds(copies_of(log, at.name, at.id, at.waits)).max_offset;
  at.queue.rewind = Rewind{.from = end, .at = end};
  step_back(at, pulled);
}

/// The call chooses the next copy to ask for. If none is left, the whole queue is collected again.
void Copier::step_back(const Place& at, const Pulled& pulled) {
  const feature::Log& log = local_.log();
  const tenon_queue copies = copies_of(log, at.name, at.id, at.waits);
  Queue& queue = at.queue;
  Rewind& walk = queue.rewind.value();
  for (walk.mark = {}; walk.mark.offset < pulled.min_offset ||
                       walk.mark.offset >= std::min(queue.next, pulled.max_offset);) {
    walk.at -= 1 + (walk.from - walk.at) / 4;
    if (walk.at < queue.same_until && queue.same_until < walk.from) {
      // Local sends have lengthened the steps, and none of them lies below this offset.
      walk.from = queue.same_until;
      walk.at = walk.from - 1;
    }
    if (walk.at < log.bounds(copies).min_offset) {
      resume(at, std::min(queue.next, pulled.min_offset), {});
      return;
    }
    // A copy that cannot be read only makes the way longer.
    static_cast<void>(read_record(log, copies, walk.at, [&](const proto::MessageView& local) {
      walk.mark = original_of(local, at.name, at.id, at.topic.since);
    }));
  }
  queue.wants_read = true;
}

Result<> Copier::rewound(const Place& at, Source::Response response) {
  TENON_TRY(auto command, std::move(response));
  TENON_TRY(const Pulled pulled, Pulled::from(std::move(command)));
  const Mark ours = at.queue.rewind.value().mark;
  const proto::MessageView* const theirs = pulled.find(ours.offset);
  if (theirs != nullptr && ours.describes(*theirs)) {
    resume(at, ours.offset + 1, ours);
  } else {
    step_back(at, pulled);
  }
  return ok();
}

void Copier::resume(const Place& at, std::int64_t offset, Mark last) {
  Queue& queue = at.queue;
  queue.next = offset;
  queue.last = last;
  queue.same_until = std::min(queue.same_until, offset);
  queue.target = -1;
  queue.rewind.reset();
  queue.wants_read = true;
  at.topic.knows_deletion = false;
  if (at.waits) {
    waiting_.rewind(at.name, at.id, offset);
  }
  state_.changed = true;
}

}  // namespace tenon::mirror

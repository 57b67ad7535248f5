#include "flush.h"

#include "report.h"

#include "tenon/proto/json.h"

#include <algorithm>
#include <utility>

namespace tenon::archive {
namespace {

/// What a catalog lacks.
struct Unarchived {
  std::uint64_t topics = 0;  ///< that are archived at all
  std::int64_t messages = 0;
  std::uint64_t first_phys = TENON_NO_LIMIT;
};

Unarchived unarchived_in(const Service& service, const Catalog* catalog) {
  const LocalLog& local = service.context.local;
  Unarchived left;
  for (const auto all = service.topics.all(); const auto& [name, topic] : *all) {
    if (!topic->uploads) {
      continue;
    }
    ++left.topics;
    for (const auto& [id, queue] : topic->queues) {
      const ArchivedQueue& archived = queue_in(topic->entry_in(catalog), id);
      const tenon_queue_bounds bounds = local.bounds(queue.handle);
      const std::int64_t next =
          std::max({reuses_offsets(local, queue.handle, archived) ? 0 : archived.next,
                    queue.expired_below,
                    bounds.min_offset});
      left.messages += std::max<std::int64_t>(bounds.max_offset - next, 0);
      left.first_phys = std::min(left.first_phys, position_from(local, queue.handle, next));
    }
  }
  return left;
}

}  // namespace

feature::Reply flush(Service& service, const proto::CommandView& request) {
  Counters& counters = service.context.counters;
  const std::uint64_t served = counters.flushes_done;
  const ArchiveState known = service.markers.known();
  if (known.lead == 0) {
    return {proto::ResponseCode::kServiceNotAvailable, "only the master writes the archive"};
  }
  const auto number = [&request](std::string_view field) {
    const auto value = proto::parse_long(request.field(field).value_or(""));
    return static_cast<std::uint64_t>(std::max<std::int64_t>(value.value_or(0), 0));
  };
  std::uint64_t ticket = number("flush");
  // After a restart or a fail-over, the ticket is another process's.
  const bool begun = ticket != 0 && ticket <= counters.flushes_asked;
  const tenon_log_bounds log = service.context.local.log_bounds();
  const std::uint64_t end = begun ? std::min(number("flushEnd"), log.frame_end) : log.frame_end;
  service.topics.refresh();
  const Unarchived left = unarchived_in(service, known.safe.get());
  const bool had_round = begun && served >= ticket;
  const bool done =
      left.topics == 0 || (had_round && known.current() && known.safe == known.catalog &&
                           log.dispatched >= end && left.first_phys >= end);
  if (!done && (!begun || had_round)) {
    ticket = ++counters.flushes_asked;
  }
  feature::Reply reply;
  proto::JsonWriter json(reply.body);
  json.begin_object().member("flush", ticket).member("flushEnd", end).member("done", done);
  json.member("topics", left.topics).member("unarchivedMessages", left.messages);
  json.member("catalog", known.safe ? known.safe->self.name : std::string());
  json.member("problem", problem_report(service)).end_object();
  return reply;
}

}  // namespace tenon::archive

#include "lite_queues.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

namespace tenon::pop {
namespace {

template <class Visit>
tenon_queue_sink queue_sink_to(Visit& visit) {
  const auto put = [](void* ctx, tenon_str topic, std::uint32_t, std::int64_t value) noexcept {
    (*static_cast<Visit*>(ctx))(plugin::text(topic), static_cast<std::uint64_t>(value));
  };
  return {sizeof(tenon_queue_sink), 0, &visit, put};
}

template <class Visit>
void visit_deletions(const tenon_host_feature& api, Visit visit) {
  if (const tenon_queue_sink sink = queue_sink_to(visit); api.log->list_dropped != nullptr) {
    api.log->list_dropped(api.log_self, &sink);
  }
}

class AwaitedStamps final : public LiteStamps {
 public:
  AwaitedStamps(const feature::Log& log, tenon_queue queue)
      : log_(log),
        queue_(queue) {}

  std::int64_t ms_at(std::int64_t offset) override {
    std::int64_t ms = 0;
    return log_.time_of(queue_, offset, &ms) < 0 ? 0 : ms;
  }
  std::uint64_t phys_at(std::int64_t offset) override {
    feature::QueueSlice slice;
    return feature::read_entries(log_, queue_, offset, slice) ? slice.entries[0].phys : UINT64_MAX;
  }

 private:
  const feature::Log& log_;
  const tenon_queue queue_;
};

/// The first offset that is not `before`, or `end`. It gallops, so a repetition asks for the same
/// offsets although the queue has grown.
template <class Before>
std::int64_t gallop_search(std::int64_t offset, std::int64_t end, const Before& before) {
  bool growing = true;
  for (std::int64_t step = 1; step > 0; step = growing ? step * 2 : step / 2) {
    if (step <= end - offset && before(offset + step - 1)) {
      offset += step;
    } else {
      growing = false;
    }
  }
  return offset;
}

/// A lite topic has expired wherever no message follows another for `expiry_ms`.
/// @return the offset behind the last such pause after `from` and `searched`; 0 if there is none
std::int64_t end_of_expired(feature::Broker& broker,
                            tenon_queue queue,
                            std::int64_t expiry_ms,
                            std::int64_t from,
                            StoreTime& searched,
                            LiteStamps& stamps) {
  const std::int64_t now_ms = broker.trusted_ms(expiry_ms);
  const tenon_queue_bounds bounds = broker.log().bounds(queue);
  const std::int64_t last = bounds.max_offset - 1;
  const std::int64_t first = std::max(std::min(from, last), bounds.min_offset);
  std::int64_t end = 0;
  while (first <= last && now_ms - searched.ms >= expiry_ms) {
    if (searched.offset >= last) {
      return bounds.max_offset;
    }
    StoreTime next{first};
    const bool begun = searched.offset >= first;
    if (begun) {
      // No pause fits between the messages of less than `expiry_ms`.
      const std::int64_t beyond =
          stamps.first_since(searched.ms + expiry_ms, searched.offset + 1, last + 1);
      next.offset = std::clamp(beyond - 1, searched.offset + 1, last);
    }
    next.ms = stamps.ms_at(next.offset);
    if (next.ms <= 0) {
      break;
    }
    if (begun && next.offset == searched.offset + 1 && next.ms - searched.ms >= expiry_ms) {
      end = next.offset;
    }
    searched = next;
  }
  return end;
}

}  // namespace

std::int64_t LiteStamps::first_since(std::int64_t ms, std::int64_t begin, std::int64_t end) {
  return gallop_search(begin, end, [&](std::int64_t offset) {
    const std::int64_t stored_ms = ms_at(offset);
    return stored_ms > 0 && stored_ms < ms;
  });
}

Result<> check_lite_parent(feature::Broker& broker,
                           std::string_view name,
                           const TopicSettings* topic) {
  if (topic == nullptr || !topic->lite) {
    return Error{Errc::kInvalid, fmt::format("there is no topic {} of the type LITE", name)};
  }
  if (broker.log().info().lmq_max == 0) {
    return Error{Errc::kUnsupported, "lite topics need multi_dispatch = true in [storage.options]"};
  }
  return ok();
}

bool LiteQueues::manageable() const noexcept {
  return broker_.api().log->list_lmqs != nullptr && broker_.log().info().lmq_max > 0;
}

void LiteQueues::visit(std::string_view prefix,
                       const std::function<bool(const std::string&, tenon_queue)>& use,
                       std::string_view from) const {
  constexpr std::size_t kPage = 256;
  std::vector<std::pair<std::string, tenon_queue>> page;
  auto collect = [&page](std::string_view lmq, tenon_queue queue) {
    page.emplace_back(lmq, queue);
  };
  const tenon_queue_sink sink = queue_sink_to(collect);
  for (std::string next = std::string(prefix).append(from); manageable(); page.clear()) {
    broker_.api().log->list_lmqs(broker_.api().log_self, plugin::str(next), kPage, &sink);
    for (const auto& [lmq, queue] : page) {
      if (!lmq.starts_with(prefix) || !use(lmq, queue)) {
        return;
      }
    }
    if (page.size() < kPage) {
      return;
    }
    next = page.back().first + '\1';
  }
}

bool LiteQueues::any_was_deleted() const {
  bool any = false;
  visit_deletions(broker_.api(), [&any](std::string_view topic, std::uint64_t) {
    any = any || topic.starts_with(kLitePrefix) || topic == "%LMQ%/";
  });
  return any;
}

bool LiteQueues::has_expired(std::string_view parent, tenon_queue queue) {
  const tenon_queue_bounds bounds = broker_.log().bounds(queue);
  const auto topic = catalog_.topic(parent);
  if (bounds.min_offset == bounds.max_offset) {
    return bounds.max_offset > 0 && (topic == nullptr || topic->lite);
  }
  // The time in the bounds spares most reads, but may be that of the message before.
  StoreTime known{bounds.max_offset - 1, bounds.last_store_ms};
  AwaitedStamps stamps(broker_.log(), queue);
  return first_unexpired(parent, queue, known.offset, known, stamps) >= bounds.max_offset &&
         first_unexpired(parent, queue, bounds.max_offset - 1) >= bounds.max_offset;
}

std::int64_t LiteQueues::first_unexpired(std::string_view parent,
                                         tenon_queue queue,
                                         std::int64_t from,
                                         StoreTime& searched,
                                         LiteStamps& stamps) {
  const tenon_queue_bounds bounds = broker_.log().group_bounds(queue);
  from = std::max(from, bounds.min_offset);
  if (const std::uint64_t deleted_at = broker_.log().deleted_at(parent);
      bounds.min_phys < deleted_at) {
    from = gallop_search(from, bounds.max_offset, [&](std::int64_t offset) {
      return stamps.phys_at(offset) < deleted_at;
    });
  }
  const auto topic = catalog_.topic(parent);
  if (topic == nullptr || !topic->lite || topic->lite_expiry_ms == 0 ||
      broker_.log().is_doubtful()) {
    return from;
  }
  return std::max(from,
                  end_of_expired(broker_, queue, topic->lite_expiry_ms, from, searched, stamps));
}

std::int64_t LiteQueues::first_unexpired(std::string_view parent,
                                         tenon_queue queue,
                                         std::int64_t from) {
  StoreTime searched;
  AwaitedStamps stamps(broker_.log(), queue);
  return first_unexpired(parent, queue, from, searched, stamps);
}

}  // namespace tenon::pop

#include "unsettled_holds.h"

#include "tenon/feature/holds.h"
#include "tenon/feature/own_retention.h"

#include <algorithm>

namespace tenon::pop {
namespace {

constexpr std::int64_t kNothingHeld = INT64_MAX;

/// The lowest offset by stored topic and queue.
using OldestUnsettled = std::map<std::string, std::map<std::uint32_t, std::int64_t>>;

void add_oldest_unsettled(Ledger& ledger, OldestUnsettled& all) {
  for (const auto& [id, window] : ledger.windows()) {
    if (!window.unsettled().empty()) {
      const auto queue_id = static_cast<std::uint32_t>(window.place().source.queue_id);
      std::int64_t& oldest =
          all[window.stored_topic()].try_emplace(queue_id, INT64_MAX).first->second;
      oldest = std::min(oldest, window.oldest());
    }
  }
}

}  // namespace

UnsettledHolds::UnsettledHolds(feature::Broker& broker, PopService& service)
    : broker_(broker),
      service_(service),
      checkpoints_(broker.api(), "pop-holds", 1) {}

void UnsettledHolds::put(const tenon_queue_sink& out) {
  const bool holds = !broker_.flag("retention.keep_unconsumed");
  const auto newest = checkpoints_.newest();
  const std::int64_t told = newest ? newest->values.at(0) : kNothingHeld;
  std::optional<OldestUnsettled> unsettled;
  service_.read_all([&](Core& core, LiteSubscribers&) {
    OldestUnsettled& all = unsettled ? *unsettled : unsettled.emplace();
    if (holds) {
      add_oldest_unsettled(*core.ledger, all);
    }
  });
  if (!unsettled) {
    if (holds && told != kNothingHeld) {
      out.put(out.ctx, plugin::str(kJournalTopic), 0, told);
    }
    return;
  }
  std::int64_t lowest = kNothingHeld;
  for (const auto& [topic, queues] : *unsettled) {
    if (feature::has_own_retention(broker_, topic)) {
      continue;
    }
    for (const auto& [id, offset] : queues) {
      if (const auto phys = feature::waiting_position(broker_.log(), topic, id, offset)) {
        out.put(out.ctx, plugin::str(topic), id, static_cast<std::int64_t>(*phys));
        lowest = std::min(lowest, static_cast<std::int64_t>(*phys));
      }
    }
  }
  if (const auto point = lowest == told ? std::nullopt : feature::own_end(broker_.log())) {
    checkpoints_.offer({*point, {lowest}});
  }
}

}  // namespace tenon::pop

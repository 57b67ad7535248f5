// Deletion records: dispatch obeys them, and a cut of the log takes them back.
#include "write/dispatcher.h"

#include "tenon/store/light_queues.h"

#include <algorithm>
#include <iterator>

namespace tenon::store_file {

using plugin::Deletion;

/// Of the record at that position. A damaged name must not delete another topic, so its CRC counts.
std::vector<Deletion> Dispatcher::deletions_at(std::uint64_t phys) {
  const FilePin file = log_.files().pin(phys);
  if (!file) {
    return {};
  }
  const auto m = sound_record({file->at(phys), file->end() - phys}, phys, true);
  auto deletions = m ? plugin::parse_deletions(as_text(m.value().body)) : std::nullopt;
  if (!deletions) {
    host_.log(LogLevel::kError,
              "a deletion record is damaged or of a later release, so the messages of a deleted "
              "topic may be served phys={}",
              phys);
  }
  return std::move(deletions).value_or(std::vector<Deletion>{});
}

/// Whether a queue of the topic has an entry of a record before that position.
bool Dispatcher::has_entries_before(std::string_view topic, std::uint64_t phys) {
  return std::ranges::any_of(queues_.of_topic(topic), [phys](ConsumeQueue* queue) {
    const auto first_after = queue->first_unit_from(phys);
    return queue->max_phys() > 0 &&
           (queue->max_phys() <= phys || !first_after || first_after.value() > queue->first_unit());
  });
}

std::vector<std::string> Dispatcher::lmqs_between(const Deletion& deletion) const {
  constexpr std::size_t kPage = 16;
  const auto [above, below] = plugin::bounds_of(deletion);
  std::vector<std::string> names;
  for (std::string after(above);; after = names.back()) {
    const std::vector<ConsumeQueue*> page = queues_.lights_from(after + '\0', kPage);
    for (const ConsumeQueue* queue : page) {
      if (!below.empty() && queue->topic() >= below) {
        return names;
      }
      names.push_back(queue->topic());
    }
    if (page.size() < kPage) {
      return names;
    }
  }
}

/// A recovery that makes a topic's queues from the log goes on with their type in its next life.
void Dispatcher::drop_deleted_topic(const std::string& topic, std::uint64_t phys) {
  const std::vector<ConsumeQueue*> queues = queues_.of_topic(topic);
  const bool keeps_type = replay_ != nullptr && !replay_->forget_topic(topic) && !queues.empty() &&
                          queues.front()->type() == QueueType::kBatch;
  keeper_.drop_queues_of(topic, phys);
  if (keeps_type) {
    queues_.expect_batches(topic);
  }
}

/// Dispatch role. The origins need not be durable before the queues go: a start reads the record again.
Result<> Dispatcher::dispatch_deletions(std::uint64_t phys) {
  if (arrival_count_ > 0) {
    flush_arrivals(phys);  // they name the queues
  }
  Lives misjudged;
  std::vector<ConsumeQueue*> lmqs;
  const auto remove = [&](const std::string& topic,
                          std::uint64_t at) TENON_REQUIRES(dispatch_role) {
    if (!store::is_readable_topic(topic) ||
        origins_.find(topic, kWholeTopic).value_or(QueueOrigin{}).phys >= at) {
      return;
    }
    if (at < phys && has_entries_before(topic, at)) {
      misjudged[topic] = at;  // its later records may have found their places taken
      return;
    }
    origins_.add(topic, kWholeTopic, {at, 0});
    if (store::is_light(topic)) {
      if (replay_ != nullptr) {
        replay_->forget_topic(topic);
      }
      std::ranges::copy(queues_.of_topic(topic), std::back_inserter(lmqs));
    } else {
      drop_deleted_topic(topic, at);
    }
  };
  for (const Deletion& deletion : deletions_at(phys)) {
    if (deletion.kind == Deletion::Kind::kEarlierLmqs && deletion.number <= phys) {
      for (const std::string& name : lmqs_between(deletion)) {
        remove(name, deletion.number);
      }
    } else {
      remove(deletion.name, plugin::position_of(deletion, phys));
    }
  }
  keeper_.drop_lmqs(lmqs);
  TENON_TRY(rebuild_topics(misjudged, phys));
  if (!status_.is_open()) {  // else the host calls drop_topic()
    queues_.reclaim();
  }
  return ok();
}

/// The topics that a cut of the log at `phys` brings back, each with the deletion before.
Result<Dispatcher::Lives> Dispatcher::lives_cut_at(std::uint64_t phys) {
  Lives lives;
  for (const std::uint32_t id : {plugin::kDeletionsQueue, plugin::kEarlierDeletionsQueue}) {
    tenon_queue handle = 0;
    ConsumeQueue* queue = queues_.find(plugin::kDeletionsTopic, id, handle);
    for (auto number = queue == nullptr ? 0 : queue->end_unit();
         queue != nullptr && number > queue->first_unit();) {
      TENON_TRY(const auto placed, queue->unit_at(--number));
      const bool is_cut = placed && placed->unit.phys >= phys && id == plugin::kDeletionsQueue;
      if (!placed || (!is_cut && lives.empty())) {
        break;
      }
      for (const Deletion& deletion : deletions_at(placed->unit.phys)) {
        const std::uint64_t at = plugin::position_of(deletion, placed->unit.phys);
        if (is_cut && at > 0 && store::is_readable_topic(deletion.name)) {
          lives[deletion.name] = 0;
        } else if (const auto life = lives.find(deletion.name); life != lives.end() && at <= phys) {
          life->second = std::max(life->second, at);
        }
      }
    }
  }
  return lives;
}

}  // namespace tenon::store_file

#include "queue/queue_table.h"

#include "base/layout.h"

#include "tenon/store/light_queues.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_file {

Error too_many_queues() {
  return Error{Errc::kLimit,
               fmt::format("too many queues: a store has at most {}; delete topics", kQueuesMax)};
}

ConsumeQueue* QueueTable::find(std::string_view topic,
                               std::uint32_t id,
                               tenon_queue& handle) const {
  const std::scoped_lock lock(mutex_);
  const auto it = names_.find(Key{topic, id});
  if (it == names_.end()) {
    return nullptr;
  }
  handle = it->second->handle();
  return it->second;
}

ConsumeQueue* QueueTable::find_or_create(std::string_view topic,
                                         std::uint32_t id,
                                         tenon_queue& handle) {
  const std::scoped_lock lock(mutex_);
  const auto it = names_.find(Key{topic, id});
  if (it != names_.end()) {
    handle = it->second->handle();
    return it->second;
  }
  const std::uint64_t count = count_.load(std::memory_order_relaxed);
  const std::uint64_t i = free_slots_.empty() ? count : free_slots_.back();
  if (i >= kQueuesMax) {
    return nullptr;
  }
  if (i / kChunk == owned_.size()) {
    owned_.push_back(std::make_unique<Chunk>());
    chunks_[i / kChunk].store(owned_.back().get(), std::memory_order_release);
  }
  const bool batches = batch_topics_.contains(topic);
  const QueueType type = batches ? QueueType::kBatch : QueueType::kSimple;
  auto queue = std::make_unique<ConsumeQueue>(std::string(topic),
                                              id,
                                              type,
                                              queue_folder(root_, topic, id, type),
                                              batches ? batch_file_bytes_ : file_bytes_,
                                              shared_);
  if (ext_file_bytes_ != 0 && !batches) {
    queue->extend(ext_folder(root_, topic, id), ext_file_bytes_);
  }
  ConsumeQueue* created = queue.get();
  Slot& slot = slot_at(i);
  handle = i == count ? i + 1 : slot.last_handle.load() + kNextUse;
  created->set_handle(handle);
  slot.owner = std::move(queue);
  slot.queue.store(created);
  slot.last_handle.store(handle);
  if (i == count) {
    count_.store(i + 1, std::memory_order_release);
  } else {
    free_slots_.pop_back();
  }
  names_.emplace(Key{created->topic(), id}, created);
  sorted_.emplace(Key{created->topic(), id}, created);
  if (store::is_light(created->topic())) {
    lights_.fetch_add(1, std::memory_order_relaxed);
  }
  return created;
}

std::vector<ConsumeQueue*> QueueTable::all() const {
  std::vector<ConsumeQueue*> queues;
  queues.reserve(size());
  for_each([&](ConsumeQueue& queue) { queues.push_back(&queue); });
  return queues;
}

std::vector<ConsumeQueue*> QueueTable::of_topic(std::string_view topic) const {
  const std::scoped_lock lock(mutex_);
  std::vector<ConsumeQueue*> queues;
  for (auto it = sorted_.lower_bound(Key{topic, 0});
       it != sorted_.end() && it->first.topic == topic;
       ++it) {
    queues.push_back(it->second);
  }
  return queues;
}

std::vector<ConsumeQueue*> QueueTable::lights_from(std::string_view from, std::size_t most) const {
  const std::scoped_lock lock(mutex_);
  std::vector<ConsumeQueue*> queues;
  for (auto it = sorted_.lower_bound(Key{std::max(from, store::kLightPrefix), 0});
       it != sorted_.end() && store::is_light(it->first.topic) && queues.size() < most;
       ++it) {
    queues.push_back(it->second);
  }
  return queues;
}

void QueueTable::expect_batches(std::string_view topic) {
  const std::scoped_lock lock(mutex_);
  const auto first = sorted_.lower_bound(Key{topic, 0});
  if (first == sorted_.end() || first->first.topic != topic) {
    batch_topics_.emplace(topic);
  }
}

void QueueTable::forget_batch_topic(std::string_view topic) {
  const std::scoped_lock lock(mutex_);
  if (const auto found = batch_topics_.find(topic); found != batch_topics_.end()) {
    batch_topics_.erase(found);
  }
}

std::uint64_t QueueTable::units() const {
  std::uint64_t sum = 0;
  for_each(
      [&](const ConsumeQueue& queue) { sum += static_cast<std::uint64_t>(queue.max_offset()); });
  return sum;
}

bool QueueTable::write_before(std::uint64_t phys) const {
  const Visit visit(*this);
  bool all = true;
  for_each([&](ConsumeQueue& queue) { all = queue.write_before(phys) && all; });
  return all;
}

void QueueTable::drop(ConsumeQueue& queue) {
  const std::scoped_lock lock(mutex_);
  names_.erase(Key{queue.topic(), queue.id()});
  sorted_.erase(Key{queue.topic(), queue.id()});
  queue.drop();
  const std::uint64_t i = slot_of(queue);
  slot_at(i).queue.store(nullptr);
  retired_.push_back(std::move(slot_at(i).owner));
  free_slots_.push_back(i);
  if (store::is_light(queue.topic())) {
    lights_.fetch_sub(1, std::memory_order_relaxed);
  }
}

void QueueTable::reclaim() {
  const std::scoped_lock lock(mutex_);
  if (visits_.load() == 0) {
    retired_.clear();
  }
}

std::size_t QueueTable::retired() const {
  const std::scoped_lock lock(mutex_);
  return retired_.size();
}

std::size_t QueueTable::size() const {
  const std::scoped_lock lock(mutex_);
  return names_.size();
}

void QueueTable::clear() {
  const std::scoped_lock lock(mutex_);
  names_.clear();
  sorted_.clear();
  free_slots_.clear();
  retired_.clear();
  count_.store(0, std::memory_order_release);
  lights_.store(0, std::memory_order_relaxed);
  for (auto& chunk : chunks_) {
    chunk.store(nullptr, std::memory_order_release);
  }
  owned_.clear();
}

}  // namespace tenon::store_file

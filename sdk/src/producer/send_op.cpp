#include "producer/send_op.h"

#include "producer/auto_batch.h"
#include "producer/producer_core.h"

#include <utility>

namespace tenon::sdk::detail {

std::size_t pick_round_robin(const TopicInfo& info,
                             std::atomic<std::uint32_t>& counter,
                             std::string_view last_broker) {
  const std::size_t n = info.publish.size();
  if (!last_broker.empty()) {
    for (std::size_t i = 0; i < n; ++i) {
      const std::size_t at = counter.fetch_add(1, std::memory_order_relaxed) % n;
      if (info.brokers[info.publish[at].broker].name != last_broker) {
        return at;
      }
    }
  }
  return counter.fetch_add(1, std::memory_order_relaxed) % n;
}

void SendOp::Cancel::operator()() const {
  op->producer->cancel(op);
}

std::string_view SendOp::wire_body() const noexcept {
  if (!batch || !body.empty()) {
    return body;
  }
  return header.batch ? batch->entries() : batch->part(0).body;
}

void SendOp::unpack() noexcept {
  if (std::exchange(header.codec, std::nullopt)) {
    body.clear();
  }
}

void SendOp::reset() {
  on_stop.reset();  // waits for cancel()
  done.reset();
  framing_bytes = 0;
  absence.reset();
  topic.clear();
  shown_topic.clear();
  body = std::string();
  properties.clear();
  id.clear();
  sharding_key.clear();
  extra_properties.clear();
  extra_flags = 0;
  unconfirmed.reset();
  deferred.reset();
  header = SendHeader();
  fixed_queue = false;
  by_key = false;
  fixed_broker.clear();
  attempts = 0;
  excused = 0;
  may_switch = false;
  told = false;
  seen = false;
  outcome_unknown = false;
  unknown_before = false;
  slot.reset();
  last_broker.clear();
  brokers_sent.clear();
  turn = Turn::kNone;
  batchable = false;
  line = nullptr;
  batch.reset();
}

SendOp* SendOpPool::acquire() {
  const std::scoped_lock lock(mutex_);
  if (free_ == nullptr) {
    slabs_.push_back(std::make_unique<SendOp[]>(kSlab));
    for (std::size_t i = 0; i < kSlab; ++i) {
      SendOp& op = slabs_.back()[i];
      op.next_free = free_;
      free_ = &op;
    }
  }
  SendOp* op = free_;
  free_ = op->next_free;
  return op;
}

void SendOpPool::release(SendOp* op) {
  const std::scoped_lock lock(mutex_);
  op->next_free = free_;
  free_ = op;
}

}  // namespace tenon::sdk::detail

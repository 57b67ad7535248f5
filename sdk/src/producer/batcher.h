// Automatic batching. Each queue has a line with one request under way; what is sent meanwhile
// gathers behind it. That alone keeps the order: brokers may carry out the requests of a connection
// in any order, and a refused or retried request comes again before those behind it. A line that
// falls behind sends without waiting, as a producer without batching does, rather than time out.
#pragma once

#include "producer/auto_batch.h"
#include "producer/send_op.h"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::sdk::detail {

/// A broker honours a priority or a lite topic only outside a batch.
template <class M>
bool travels_alone(const M& message) {
  return std::ranges::any_of(message.properties, [](const auto& property) {
    const std::string_view name = property.first;
    return name == "_SYS_MSG_PRIORITY_" || name == "__LITE_TOPIC";
  });
}

/// Requests that leave one after another.
struct SendLine {
  /// A batch, or a send that goes alone.
  struct Waiting {
    std::shared_ptr<AutoBatch> batch{};
    SendOp* op = nullptr;
    std::uint64_t due_ns = 0;   ///< it lingers until then
    std::uint64_t late_ns = 0;  ///< from then on it may leave beside other requests
    std::uint64_t deadline_ns = 0;
    bool open = false;  ///< more messages may join
  };
  Queue queue{};  ///< the topic as servers call it
  std::deque<Waiting> waiting{};
  std::size_t in_flight = 0;  ///< requests
  std::uint64_t busy_since_ns = 0;
  /// At its last response it was not keeping up, or it has had none. Otherwise a long silence is a
  /// stall or a failover, which more requests would not shorten but could reorder.
  bool behind = true;
  bool pipelined = false;       ///< it has had several requests in flight since it was last idle
  bool advancing = false;       ///< a thread is in Batcher::advance()
  bool packs = false;           ///< the response to its last batch has offered compression
  bool slow = false;            ///< its last request has waited, as for a disk or for replicas
  bool refused_growth = false;  ///< a grown batch may have been too large for the broker
  std::size_t last_count = 0;   ///< of the batch before: the next one reserves as much
  std::size_t last_bytes = 0;
};

/// Part of a ProducerCore. Thread: any; it never calls the program under its lock.
class Batcher {
 public:
  Batcher(ProducerCore& core, const AutoBatchOptions& options);
  static Result<void> check(const AutoBatchOptions& options, const ProducerOptions& producer);

  /// The short way of a checked, batchable message: straight into a batch, without a SendOp.
  /// @return false: it needs submit(), and `done` is still there
  /// @tparam M  Message with Producer::Callback, or MessageRef with Producer::RefCallback
  template <class M, class Done>
  bool add(
      std::string_view topic, const M& message, Done& done, const SendOptions& how, SendForm form);
  /// Launches the operation, after those of its topic that wait for a route. place() follows.
  void submit(SendOp* op);
  /// Before the first attempt: chooses the queue and joins its line. @return false: there is no queue
  bool place(SendOp* op);
  /// The request of the line has ended.
  void vacate(SendLine& line);
  void on_slot(const TopicSlotPtr& slot);
  void set_codec(BatchCodec codec) noexcept { codec_.store(codec); }
  /// Nothing lingers between these two.
  void begin_flush();
  void end_flush();
  /// Fails what waits. The producer is stopped.
  void close();

 private:
  static constexpr std::uint64_t kNever = std::numeric_limits<std::uint64_t>::max();
  struct Topic {
    TopicSlotPtr slot{};
    SendLine unrouted{};  ///< sends whose queue cannot be chosen yet
    std::map<std::pair<std::string, int>, SendLine> lines{};
    std::vector<SendLine*> publish{};  ///< as TopicInfo::publish; null: not used yet
    // Where messages go that may go anywhere, since when, and how many bytes of them.
    SendLine* current = nullptr;
    std::int64_t current_ms = 0;
    std::size_t current_bytes = 0;
  };
  struct Delivery;

  /// How long a send with this timeout waits for its turn before it is late.
  static std::uint64_t turn_wait_ns(std::uint64_t timeout_ns) noexcept;

  // Under the lock.
  Topic& topic_of(std::string_view name);
  static SendLine& line_of(Topic& topic, const std::string& broker, int queue_id);
  static SendLine& line_at(Topic& topic, std::size_t index);
  static SendLine& line_of_key(Topic& topic, std::string_view key);
  static bool must_wait_for_route(const Topic& topic) noexcept;
  SendLine& any_line(Topic& topic, std::size_t bytes, std::int64_t now_ms);
  bool may_grow(const SendLine& line, const BatchKind& kind) const noexcept;
  bool has_grown(const AutoBatch& batch) const noexcept;
  bool fits(const BatchPart& part) const noexcept;
  /// @param begin_ns  0: now
  /// @return whether the line may have become ready
  bool append(SendLine& line,
              const BatchKind& kind,
              const BatchPart& part,
              SendDone&& done,
              std::int64_t born_ms,
              std::uint64_t begin_ns);
  void push(SendLine& line, SendOp* op, std::uint64_t late_ns);
  bool may_overtake(const SendLine& line) const noexcept;
  bool is_ready(const SendLine& line) const noexcept;
  void wake_at(std::uint64_t at_ns);
  std::vector<SendLine*> waiting_lines();
  void advance_if_ready(SendLine& line, std::unique_lock<std::mutex>& lock);  ///< unlocks

  void advance(SendLine& line);
  void launch(SendLine& line, const std::shared_ptr<AutoBatch>& batch, bool packs);
  void on_result(SendLine& line, const std::shared_ptr<AutoBatch>& batch, Result<Receipt>&& result);
  bool split(SendLine& line, AutoBatch& batch, const Error& error);
  void on_timer(std::uint64_t at_ns);
  void fail(const SendLine::Waiting& waiting, Error error);
  void deliver(const std::shared_ptr<AutoBatch>& batch, Result<Receipt>&& result);

  ProducerCore& core_;
  const std::size_t max_bytes_;
  const std::size_t grown_bytes_;  ///< 0: batches do not grow
  const std::uint64_t linger_ns_;
  const std::size_t requests_per_queue_;
  std::atomic<BatchCodec> codec_;
  const std::shared_ptr<BatchPool> pool_ = std::make_shared<BatchPool>();
  std::mutex mutex_;
  // The monotonic clock is read once in each millisecond of the wall clock, and for each batch.
  std::int64_t seen_ms_ = 0;
  std::uint64_t seen_ns_ = 0;
  std::map<std::string, Topic, std::less<>> topics_;       ///< only grows, as do the lines of each
  std::pair<const std::string, Topic>* recent_ = nullptr;  ///< of the last add()
  std::uint64_t wake_ns_ = kNever;                         ///< when the timer comes
  int flushing_ = 0;
  std::string properties_;  ///< of the message in add()
};

}  // namespace tenon::sdk::detail

// The running producer behind tenon::Producer (spec: client §4).
#pragma once

#include "client/client_core.h"
#include "producer/batcher.h"
#include "producer/latency_faults.h"
#include "producer/send_counters.h"
#include "producer/send_op.h"

#include "tenon/net/rpc_client.h"
#include "tenon/sdk/producer.h"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <shared_mutex>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

namespace tenon::sdk::detail {

class Tracer;

/// A message that is in wire form already: what a consumer could not send back.
struct RawMessage {
  std::string topic{};
  std::string body{};
  std::string properties{};
  std::string id{};
  std::int32_t sys_flag = 0;
  std::int32_t flag = 0;
  std::int32_t reconsume_times = 0;
  std::int32_t max_reconsume_times = -1;
};

/// Thread: any. The owner calls stop() before the ClientCore goes away; after stop() nothing but
/// late answers touches this object.
class ProducerCore final : public std::enable_shared_from_this<ProducerCore> {
 public:
  using Callback = Producer::Callback;
  static Result<std::shared_ptr<ProducerCore>> create(ClientCore& client,
                                                      ProducerOptions options,
                                                      const AutoBatchOptions* batching = nullptr);

  const std::string& group() const noexcept { return options_.group; }
  const ProducerOptions& options() const noexcept { return options_; }

  void start(Message&& message,
             Callback&& done,
             const SendOptions& how,
             SendForm form,
             const SendExtras* extras = nullptr);
  Result<Receipt> send(Message&& message,
                       const SendOptions& how,
                       const SendExtras* extras = nullptr);
  Result<void> send_oneway(Message message, const SendOptions& how);
  Result<Receipt> send_raw(RawMessage message);
  Result<std::string> recall(std::string_view topic, std::string_view handle);

  // send_ref.cpp
  void start_ref(const MessageRef& message, Producer::RefCallback&& done, const SendOptions& how);

  // send_batch.cpp
  void start_batch(std::span<const Message> messages,
                   Producer::BatchCallback done,
                   const SendOptions& how,
                   SendForm form,
                   std::vector<Receipt>* sent);
  Result<std::vector<Receipt>> send_batch(std::span<const Message> messages,
                                          const SendOptions& how,
                                          std::vector<Receipt>* sent);

  // request_reply.cpp
  /// @param form  kBlocking: `done` does not need the executor
  void start_request(Message message,
                     Producer::ReplyCallback done,
                     const SendOptions& how,
                     SendForm form = SendForm::kAsync);
  Result<MessageView> request(Message message, const SendOptions& how);
  Result<Receipt> reply(const MessageView& request, Message answer, const SendOptions& how);
  /// @return false if nobody here waits for it
  bool on_reply(std::string_view correlation_id, const MessageView& reply);

  Result<std::vector<Queue>> queues(std::string_view topic);

  // send_hooks.cpp
  void count_sends() noexcept;
  ProducerStatistics statistics() const;

  bool is_internal() const noexcept;  ///< one of the SDK itself
  void on_route(const TopicInfoPtr& info);
  Result<void> set_selector(const std::string& name, const std::string& options);
  Batcher* batcher() const noexcept { return batcher_.get(); }
  void collect_topics(std::set<std::string>& out) const;

  /// The program does not want it any more. Thread: any, in SendOptions::stop.
  void cancel(SendOp* op);
  /// A connection is lost: a broker may have forgotten us.
  void on_disconnect();

  /// Fails what is in flight with kCancelled, runs the callbacks that the executor has not begun, and
  /// waits until no other thread is inside. Idempotent.
  void stop();
  /// As stop(), but does not wait for other threads.
  void cancel_all();
  /// Sends what lingers, and waits until nothing is in flight and all callbacks have run. False if
  /// something was in flight when the time was over.
  bool drain(std::chrono::milliseconds limit);

 private:
  friend class Batcher;

  /// While a thread may call the program for this producer: callbacks, hooks, selectors. One within
  /// another on the same thread counts once.
  class Inside {
   public:
    explicit Inside(ProducerCore& core);
    ~Inside();
    Inside(const Inside&) = delete;
    Inside& operator=(const Inside&) = delete;
    static bool is_here(const ProducerCore& core) noexcept;

   private:
    std::shared_ptr<ProducerCore> core_{};  ///< null: the thread was inside already
    Inside* outer_ = nullptr;
    static thread_local Inside* top;
  };
  struct Hash {
    using is_transparent = void;
    std::size_t operator()(std::string_view s) const noexcept {
      return std::hash<std::string_view>()(s);
    }
  };
  ProducerCore(ClientCore& client, ProducerOptions options);

  TopicSlotPtr find_slot(std::string_view topic) const;
  TopicSlotPtr make_slot(const TopicInfoPtr& info);
  TopicSlotPtr make_slot_locked(const TopicInfoPtr& info);
  SendOp* begin(SendForm form,
                std::string_view topic,
                Callback&& done,
                const SendOptions& how,
                std::size_t body_bytes);
  Result<void> check_room(std::size_t body_bytes) const;
  Result<void> check_options(const Message& m, const SendOptions& how) const;
  Result<std::string> wire_topic(std::string_view topic) const;
  Result<void> fill(SendOp& op, Message&& message);
  void place(SendOp& op, const SendOptions& how);
  void submit(SendOp* op);
  void launch(SendOp* op);
  bool choose_queue(SendOp& op);
  std::size_t ask_selector(const SendOp& op) const;
  bool choose_fixed(SendOp& op);
  void choose_by_callable(SendOp* op);
  void attempt(SendOp* op);
  int attempts_max(const SendOp& op) const noexcept;
  bool may_switch(const SendOp& op, std::int64_t remaining) const noexcept;
  void write_call(SendOp* op, const std::string& address, std::int64_t timeout_ms);
  void write_oneway(SendOp* op, const std::string& address);
  bool let_go(SendOp* op, Callback& done);
  void on_oneway(SendOp* op, tenon::Result<net::RpcAnswer> written);
  void resolve(SendOp* op);
  void refresh_then_attempt(SendOp* op);
  void on_answer(SendOp* op, tenon::Result<net::RpcAnswer> answer);
  void on_response(SendOp* op, const proto::CommandView& response);
  void on_failure(SendOp* op, Error error);
  void report(const SendOp& op, std::uint32_t outcome);

  // send_failover.cpp
  bool may_await_master(const SendOp& op) const noexcept;
  void on_missing_master(SendOp* op, const TopicInfo::Broker& broker);
  bool resolve_later(SendOp* op, const Error& error);
  static bool at_replicated(const SendOp& op) noexcept;
  bool finds_broker_away(const SendOp& op, const Error& error) const noexcept;
  bool follow_master(SendOp* op, const Error& error);

  // send_hooks.cpp
  bool adds_properties() const noexcept;
  void add_properties(Message& message) const;
  Result<void> check_hooks(const Message& message) const;
  /// @param prepared  add_properties() has seen it
  Result<void> run_hooks(Message& message, bool prepared) const;
  void count_failed(std::size_t sends);
  SendAttempt seen_attempt(const SendOp& op, std::size_t index) const;
  void see_begin(SendOp& op);
  /// @param traced  where the message is stored, for the trace; null: no record
  void see_end(SendOp& op, const Result<Receipt>& result, const Result<Receipt>* traced);
  void see_result(const SendOp& op,
                  std::size_t index,
                  const Result<Receipt>& result,
                  const Result<Receipt>* traced);

  Receipt make_receipt(const SendOp& op, const proto::CommandView& response) const;
  std::int64_t remaining_ms(const SendOp& op) const noexcept;
  const std::string& broker_name(const SendOp& op) const noexcept;
  /// As the program calls it.
  static const std::string& shown_topic(const SendOp& op) noexcept {
    return op.shown_topic.empty() ? op.topic : op.shown_topic;
  }

  void complete(SendOp* op, Result<Receipt>&& result);
  void complete(SendOp* op, Error error);
  struct Cancelled {
    Callback done;
    Error error;
  };
  static std::optional<Cancelled> take_back(SendOp& op, const char* why);
  void release(SendOp* op);
  bool others_inside() const noexcept;
  bool is_quiet();
  bool has_open();
  bool wait_until_idle(std::chrono::milliseconds limit);
  void wait_for_others();
  void run_callback(Callback&& done, Result<Receipt>&& result);
  void post(Function<void()> callback);
  bool run_posted();
  struct PendingRequest;
  void send_request(const std::shared_ptr<PendingRequest>& request);
  bool enter_request(const std::shared_ptr<PendingRequest>& request,
                     const std::string& topic,
                     std::chrono::milliseconds timeout);
  void announce_then_send(const std::shared_ptr<PendingRequest>& request);
  enum class EndedBy : std::uint8_t { kClient, kStopToken };
  void end_request(const std::string& id,
                   Result<MessageView> result,
                   EndedBy by = EndedBy::kClient);
  void cancel_requests();
  struct Batch;
  Result<void> check_batch(std::span<const Message> messages, const SendOptions& how) const;
  Result<void> encode(std::span<const Message> messages, Batch& batch);
  void send_next(const std::shared_ptr<Batch>& batch);
  void on_stored(const std::shared_ptr<Batch>& batch, Result<Receipt> receipt);

  ClientCore& client_;
  const NameSpace& names_;  ///< of producers of the SDK itself an empty one
  const ProducerOptions options_;
  const std::string shown_group_;  ///< as the program calls it
  const std::size_t lane_;
  Tracer* const tracer_;       ///< null: not traced
  std::mutex selector_mutex_;  ///< held while a slot is made; sends use the selector of their slot
  std::shared_ptr<SelectorPlugin> selector_;
  std::atomic<bool> has_selector_{false};
  std::atomic<std::uint64_t> generation_{0};
  mutable std::shared_mutex slots_mutex_;
  std::unordered_map<std::string, TopicSlotPtr, Hash, std::equal_to<>> slots_;
  std::unique_ptr<LatencyFaults> faults_;
  std::mutex requests_mutex_;
  std::map<std::string, std::shared_ptr<PendingRequest>, std::less<>> requests_;
  std::set<std::string, std::less<>> announced_;  ///< topics whose brokers know this producer
  SendOpPool pool_;
  std::unique_ptr<Batcher> batcher_;  ///< null: no automatic batching
  std::atomic<bool> stopped_{false};
  std::atomic<std::size_t> in_flight_{0};
  std::atomic<std::size_t> bytes_in_flight_{0};
  std::atomic<std::uint64_t> inside_{0};  ///< threads: see Inside, and producer_end.cpp
  std::mutex posted_mutex_;
  std::deque<Function<void()>> posted_;  ///< callbacks that the executor has not begun
  std::atomic<bool> observed_;           ///< by hooks, the trace or the counters
  std::atomic<bool> counting_{false};
  SendCounters counters_;
};

}  // namespace tenon::sdk::detail

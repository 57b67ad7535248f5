// The running producer behind tenon::TransactionProducer (spec: client §4.13).
#pragma once

#include "consumer/listener_pool.h"
#include "producer/commits.h"
#include "producer/producer_core.h"

#include "tenon/proto/command.h"
#include "tenon/sdk/transaction.h"

#include <atomic>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

namespace tenon::sdk::detail {

class TraceLog;

/// Thread: any. The owner calls stop() before the ClientCore goes away.
class TransactionCore final : public std::enable_shared_from_this<TransactionCore> {
 public:
  using Execute = std::function<TxState(const Message&, const Receipt&)>;
  using CheckListener = std::function<TxState(const MessageView&)>;
  /// A broker's question.
  struct Check {
    MessageView message{};
    std::int64_t table_offset = 0;
    std::int64_t log_offset = 0;
    std::string transaction_id{};
    std::string message_id{};
  };

  static Result<std::shared_ptr<TransactionCore>> create(ClientCore& client,
                                                         TransactionOptions options,
                                                         Execute execute,
                                                         CheckListener check);
  /// Until the last listener call has ended, which may destroy all handles.
  void keep(std::shared_ptr<ClientCore> client) noexcept { keep_ = std::move(client); }
  const std::string& group() const noexcept { return producer_->group(); }
  const std::shared_ptr<ProducerCore>& producer() const noexcept { return producer_; }

  Result<TransactionReceipt> send(Message message, const SendOptions& how);
  void start(Message message, TransactionProducer::Callback done, const SendOptions& how);
  /// @param answer  sends the END_TRANSACTION to the broker that asked
  void on_check(Check check, std::function<void(proto::Command)> answer);
  /// Waits until all sends, local transactions and commits have ended. False if the time was over.
  bool drain(std::chrono::milliseconds limit);
  /// Cancels what is in flight, ends listener calls, leaves the group. Idempotent.
  void stop();

 private:
  TransactionCore(ClientCore& client,
                  TransactionOptions options,
                  Execute execute,
                  CheckListener check);
  /// A transaction from before its half message is sent until the broker was told its outcome.
  struct Running {
    std::int64_t since_ms = 0;
    std::int64_t since_steady_ms = 0;
    std::string id{};  ///< empty until the receipt has come
  };
  /// It counts as running as long as a copy of the result exists.
  std::shared_ptr<Running> begin_running();
  void name_running(Running& running, const Receipt& half);
  bool is_running(const MessageView& half);
  Result<void> check_sendable_half(const Message& message) const;
  SendExtras extras() const;
  void post(std::function<void()> work);
  void roll_back(const Message& message, const Receipt& half);
  Result<TransactionReceipt> finish(const Message& message, Receipt half, const Running& running);
  /// @return nothing if the receipt does not say where the half message is
  std::optional<proto::Command> announce_end(const Message& message,
                                             const Receipt& half,
                                             TxState state,
                                             const std::string& remark);
  void tell(const Receipt& half, proto::Command end);
  Result<void> commit(const Receipt& half, proto::Command request, const Running& running);
  std::string master_of(const Receipt& half) const;
  std::shared_ptr<TraceLog> trace_log() const;
  void see(const TransactionEnd& end,
           TraceLog* log,
           std::string_view address,
           std::string_view region) const;
  proto::Command end_request(TxState state) const;
  void make_known(const std::string& topic);

  ClientCore& client_;
  std::shared_ptr<ClientCore> keep_{};
  const TransactionOptions options_;
  const Execute execute_;
  const CheckListener check_;
  std::shared_ptr<ProducerCore> producer_;
  std::string shown_group_;  ///< as the program calls it
  std::shared_ptr<ListenerPool> pool_;
  std::atomic<std::size_t> waiting_{0};
  std::atomic<bool> stopped_{false};
  const std::shared_ptr<Commits> commits_ = std::make_shared<Commits>(client_);
  std::mutex mutex_;
  std::set<std::string> known_topics_;
  std::list<Running> running_;
};

}  // namespace tenon::sdk::detail

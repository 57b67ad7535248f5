// SEND_MESSAGE 10, 310 and 320: checks in Java's order, records as views into the receive buffer,
// one append for all sends of a socket read (spec: broker §5, §6).
#pragma once

#include "requests/append_line.h"
#include "requests/io_state.h"
#include "requests/request.h"
#include "requests/send_check.h"
#include "requests/send_header.h"

#include "tenon/proto/peek.h"

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

struct BatchSurvey;
struct SentBatch;

/// Answer of a put in the shape that needs no request any more.
struct SendAnswer {
  std::int32_t opaque = 0;
  proto::HeaderKind kind = proto::HeaderKind::kJson;
  std::int32_t queue_id = 0;
  std::int64_t queue_offset = 0;
  std::string message_id{};
  std::string uniq_key{};
  ResponseFields fields{};  ///< of a feature
};

struct SendDeps : SendCheckDeps {
  Log& log;
  Groups& groups;
  Workers& workers;
  Stats& stats;
  const Features& features;
  Role& role;
  const DiskOutlook& outlook;
};

class SendProcessor {
 public:
  explicit SendProcessor(const SendDeps& deps);

  /// Checks one send and adds it to the batch, or answers it at once into connection.out().
  /// @param attempt  how many topics were created for it before; the second one may be its DLQ. Thread: I/O.
  void add(IoState& io, const Request& request, int attempt);
  /// Appends what was added and answers it, or lets it wait if the log is locked for long. The views
  /// of the requests must still live, in `keep`. Thread: I/O.
  void flush(IoState& io, const net::ConnectionPtr& connection, const net::BufferRef& keep);
  /// Answers a send of a read for which io.late_ms is not 0. Thread: I/O.
  void refuse_late(IoState& io, net::Connection& connection, const proto::CommandPeek& send) const;
  /// Sends that wait for the log. Thread: any.
  std::size_t waiting() const noexcept { return waiting_count_.load(std::memory_order_relaxed); }

 private:
  /// Where a send goes after the checks.
  struct Target {
    const Topic* topic = nullptr;
    std::int32_t queue_id = 0;
    std::int32_t answer_queue_id = 0;
    bool dead_letter = false;
    HookedSend* hooked = nullptr;
    /// Of a batch that concerns features: for each message a queue that they name, or TENON_NO_LIMIT.
    std::span<std::uint64_t> queues{};
  };
  bool check(
      IoState& io, const Request& request, const SendHeader& header, Target& target, int attempt);
  bool redirect_retry(
      IoState& io, const Request& request, const SendHeader& header, Target& target, int attempt);
  bool add_single(IoState& io, const Request& request, const SendHeader& header, Target& target);
  bool add_batch(IoState& io, const Request& request, const SendHeader& header, Target& target);
  bool add_plain_batch(IoState& io,
                       const Request& request,
                       const SendHeader& header,
                       Target& target,
                       const SentBatch& sent,
                       const BatchSurvey& survey);
  bool keep_batch(IoState& io,
                  const Request& request,
                  std::string_view outer,
                  const BatchSurvey& survey,
                  const Target& target,
                  tenon_record& record);
  bool encode_batch(IoState& io,
                    const Request& request,
                    std::string_view outer,
                    const BatchSurvey& survey,
                    tenon_record& record);
  /// Asks the features that `plan` names about the send. False: answered.
  bool consult_features(IoState& io,
                        const Request& request,
                        const SendHeader& header,
                        Target& target,
                        SendPlan& plan);
  tenon_record base_record(const Request& request,
                           const SendHeader& header,
                           const Target& target) const;
  void push(IoState& io,
            const Request& request,
            const Target& target,
            const tenon_record& record,
            const SendProperties& sent);

  // send_create.cpp
  void create_topic_then_again(IoState& io,
                               const Request& request,
                               const SendHeader& header,
                               int attempt);
  void create_dlq_then_again(
      IoState& io, const Request& request, const SendHeader& header, std::string dlq, int attempt);
  void create_then_again(IoState& io,
                         const Request& request,
                         std::string_view topic,
                         int attempt,
                         std::function<void()> create);
  /// True: an earlier send to the topic waits for a creation, and this one is taken care of.
  bool lines_up(IoState& io, const Request& request, std::string_view topic) const;
  void serve_line(IoState& io, const std::string& topic, int attempt);

  // send_wait.cpp
  void wait(IoState& io, const net::ConnectionPtr& connection, const net::BufferRef& keep);
  void arm_retry(IoState& io);
  void call_first();
  void take_turn(IoState& io);
  void clean_waiting(IoState& io);
  void leave(IoState& io);
  /// Answers 2 with the remark.
  void refuse(const net::ConnectionPtr& connection,
              std::span<const PendingSend> sends,
              std::string_view remark) const;

  /// As Log::try_append() for `count` sends of the batch.
  bool try_append(SendBatch& batch,
                  std::size_t first,
                  std::size_t count,
                  std::chrono::microseconds patience) const;
  void annotate(const HookedSend& send,
                const tenon_append_result& result,
                ResponseFields& fields) const;
  void answer_batch(IoState& io, const net::ConnectionPtr& connection, SendBatch& batch);
  /// Where Java's handler throws: code 1 without the fields of a send answer.
  void fail(const Request& request, std::string_view remark) const;
  void refuse(const Request& request, std::int32_t code, std::string_view remark) const;
  /// Responds now, or adds the response to `later` if the send waits for a watermark.
  void answer_put(const net::ConnectionPtr& connection,
                  const PendingSend& send,
                  const tenon_record& record,
                  const tenon_append_result& result,
                  std::vector<SendAnswer>& later);
  void answer_failed(const net::ConnectionPtr& connection,
                     const PendingSend& send,
                     tenon_status status) const;
  void answer_when_settled(const net::ConnectionPtr& connection,
                           std::uint64_t end,
                           const SendBatch& batch,
                           LatencyHistogram& latency,
                           std::vector<SendAnswer> answers);
  void write_answer(std::string& out,
                    const SendAnswer& answer,
                    std::string_view message_id,
                    std::string_view uniq_key,
                    std::int32_t code) const;

  const SendDeps s_;
  tenon_addr store_host_{};
  AppendLine line_{};
  std::atomic<std::size_t> waiting_count_{0};
  std::atomic<std::size_t> waiting_bytes_{0};
};

/// What a failed put means to a client (spec: broker §6).
struct PutFailure {
  std::int32_t code = 0;
  std::string remark{};
};
PutFailure put_failure(tenon_status status,
                       const BrokerConfig& config,
                       const Log& log,
                       const Role& role,
                       const DiskOutlook& outlook);

}  // namespace tenon::broker

// Sends messages: blocking, with a callback, in a coroutine, or without waiting at all.
#pragma once

#include "tenon/sdk/client.h"
#include "tenon/sdk/function.h"
#include "tenon/sdk/hooks.h"
#include "tenon/sdk/message.h"
#include "tenon/sdk/result.h"
#include "tenon/sdk/task.h"

#include <chrono>
#include <concepts>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <type_traits>
#include <vector>

namespace tenon::sdk {

namespace detail {
class ProducerCore;
}

enum class Compression : std::uint8_t { kNone, kZlib, kLz4, kZstd };

/// How automatic batches are compressed as a whole.
enum class BatchCodec : std::uint8_t { kNone, kLz4, kZstd };

/// Whether sending avoids brokers that were slow or failed, and for how long.
enum class FaultTolerance : std::uint8_t {
  kOff,      ///< only a retry avoids the broker that has just failed
  kClassic,  ///< RocketMQ 4.9: 30 s after 550 ms, up to 10 min after a failure
  kQuick     ///< RocketMQ 5: 2 s after 550 ms, 10 s after a failure
};

struct ProducerOptions {
  std::string group{};  ///< 1 to 255 characters as of a topic; empty: "tenon_producer"
  std::chrono::milliseconds send_timeout{3'000};  ///< whole budget of one send, retries included
  int retries = 2;                                ///< further attempts of blocking sends
  int retries_async = 2;                          ///< further attempts of the other forms
  bool retry_not_stored_ok = false;  ///< blocking sends retry after kUnconfirmed; duplicates
  bool retry_busy = false;           ///< treat SYSTEM_BUSY(2) like the other codes that are retried
  std::size_t max_body_bytes = 4u * 1024 * 1024;
  std::size_t compress_from_bytes = 4096;  ///< bodies of this size and above are compressed
  Compression compression = Compression::kZlib;
  int compression_level = 5;
  std::string create_topic_key = "TBW102";  ///< a topic without route is created like this one
  int default_topic_queues = 4;             ///< queues per broker of a topic created by sending
  FaultTolerance fault_tolerance = FaultTolerance::kOff;  ///< not together with a selector
  std::string selector{};          ///< id of a queue selector plug-in; empty: round robin built in
  std::string selector_options{};  ///< of the plug-in, as TOML
  std::vector<SendHook> hooks{};   ///< see every attempt of every send
  /// Sends with a callback or coroutine end at once with kBusy while so many, or bodies of so many
  /// bytes, wait for their answers; the program goes on when one of them has ended. A message alone
  /// always fits. Several threads may pass a limit by one message each.
  std::size_t in_flight_max = 65'535;
  std::size_t in_flight_max_bytes = 100u * 1024 * 1024;
};

/// Automatic batching: sends that wait for the same queue leave as one request. Each queue has one
/// request under way, and what is sent meanwhile makes the next. For a topic with batch.compression, a
/// batch that waits behind a slow request grows up to 1 MiB, unless max_bytes is below its default.
struct AutoBatchOptions {
  std::size_t max_bytes =
      64u * 1024;  ///< of a request's messages with their properties; up to 1 MiB
  /// How long a batch that is not full waits for more. 0: a send to an idle queue leaves at once.
  std::chrono::milliseconds linger{0};
  /// Compresses each batch for a topic with batch.compression=true, which stores it so. A queue's
  /// first batch, and those for other topics and brokers, stay uncompressed.
  BatchCodec codec = BatchCodec::kNone;
  /// So many requests may be under way to one queue, for messages that may go to any queue; 1 to 64.
  /// More than one shorten their latency under replication, but a batch that is sent again can be
  /// overtaken. Messages with a sharding key or a queue keep their order.
  std::size_t requests_per_queue = 1;
};

/// Chooses a queue: gets the writable queues in the order all clients see (broker, then id) and
/// returns an index into them. Called on the sending thread. A negative or too large index fails the
/// send. The queues of a broker group that is down stay in the list, so that no choice moves.
using Selector = std::function<int(std::span<const Queue> queues, const Message& message)>;

/// Index that Java's SelectMessageQueueByHash gives for a string argument, for keeping order
/// together with Java producers. Thread: any.
TENON_SDK_API int hash_queue(std::string_view key, std::size_t queue_count) noexcept;

/// Options of one send. Pointers need to be valid only until the call returned.
struct SendOptions {
  std::chrono::milliseconds timeout{0};  ///< 0: ProducerOptions::send_timeout
  const Queue* queue = nullptr;          ///< exactly this queue, one attempt
  const Selector* select = nullptr;      ///< this choice, one attempt
  std::string_view sharding_key{};       ///< all messages with one key go to one queue, in the
                                         ///< order of sending: hash_queue(key), one attempt. A
                                         ///< selector plug-in that places by keys decides instead
  /// A request to stop ends the call with kCancelled at once; Error::outcome_unknown says whether it
  /// came too late.
  const std::stop_token* stop = nullptr;
};
static_assert(std::is_trivially_destructible_v<SendOptions>,
              "options of awaitable functions: g++ 12 destroys other temporaries twice");

/// Handle of a started producer. The destructor fails what is in flight with kCancelled and returns
/// when no callback and no hook is running any more; callbacks that wait for the executor run in it.
/// On an I/O thread it does not wait for those that run on other threads, which may need that one.
/// close() waits for what is in flight instead. Thread: any.
class TENON_SDK_API Producer {
 public:
  using Callback = Function<void(Result<Receipt>&&)>;
  using RefCallback = Function<void(const Result<ReceiptRef>&)>;
  using BatchCallback = Function<void(Result<std::vector<Receipt>>)>;
  using ReplyCallback = Function<void(Result<MessageView>)>;

  /// @return kInvalidArgument naming the option, kConflict if the group is open in this client,
  /// kNotFound if the selector plug-in is not installed
  static Result<Producer> open(Client& client, ProducerOptions options = {});
  /// The same with automatic batching. Each message keeps its own id, receipt, hooks and error.
  static Result<Producer> open(Client& client, ProducerOptions options, AutoBatchOptions batching);

  Producer(Producer&&) noexcept;
  Producer& operator=(Producer&&) noexcept;
  ~Producer();

  /// Blocks until the broker has answered or the time is over. Not on an I/O thread (in a callback).
  Result<Receipt> send(Message message, SendOptions options = {});

  /// `done` is called exactly once: on an I/O thread or the executor, or at once on this thread if
  /// the message is refused here. It may send the next message; it must not block on an I/O thread.
  template <std::invocable<Result<Receipt>> F>
  void async_send(Message message, F&& done, SendOptions options = {}) {
    start(std::move(message), Callback(std::forward<F>(done)), options);
  }

  /// For `co_await`, or .get(). The message must be a named object, moved in:
  /// `co_await producer.async_send(std::move(m))`. (g++ 12 destroys braced temporaries twice inside
  /// a co_await expression, hence the template that does not take braces.)
  template <std::same_as<Message> M>
  Task<Result<Receipt>> async_send(M&& message, SendOptions options = {}) {
    auto state = std::make_shared<detail::TaskState<Result<Receipt>>>();
    start(
        std::move(message), [state](Result<Receipt> r) { state->complete(std::move(r)); }, options);
    return Task<Result<Receipt>>(std::move(state));
  }

  /// As async_send(). With automatic batching and without hooks it is the cheapest send: the message
  /// is copied once, into its batch, and nothing is allocated for it or its receipt.
  template <std::invocable<const Result<ReceiptRef>&> F>
  void async_send_ref(const MessageRef& message, F&& done, SendOptions options = {}) {
    start_ref(message, RefCallback(std::forward<F>(done)), options);
  }

  /// Returns when the message is queued for writing, also where that waits for a connection: nobody
  /// says whether it arrives. On an I/O thread also where it waits for the route of a new topic.
  Result<void> send_oneway(Message message, SendOptions options = {});

  /// All of one topic, no delay. Splits what is too large for one request; one receipt per request.
  /// All go where the first message goes if the options say where. Nothing is sent if one of the
  /// messages is refused here; on a later error the requests before it are stored: `sent` tells them.
  /// Blocks; not on an I/O thread.
  Result<std::vector<Receipt>> send_batch(std::span<const Message> messages,
                                          SendOptions options = {},
                                          std::vector<Receipt>* sent = nullptr);
  /// `done` is called exactly once, as that of async_send(). The messages need to be valid only until
  /// this returned, `sent` until `done` is called.
  template <std::invocable<Result<std::vector<Receipt>>> F>
  void async_send_batch(std::span<const Message> messages,
                        F&& done,
                        SendOptions options = {},
                        std::vector<Receipt>* sent = nullptr) {
    start_batch(messages, BatchCallback(std::forward<F>(done)), options, sent);
  }
  /// For `co_await`, or .get().
  Task<Result<std::vector<Receipt>>> async_send_batch(std::span<const Message> messages,
                                                      SendOptions options = {},
                                                      std::vector<Receipt>* sent = nullptr) {
    auto state = std::make_shared<detail::TaskState<Result<std::vector<Receipt>>>>();
    start_batch(
        messages,
        [state](Result<std::vector<Receipt>> r) { state->complete(std::move(r)); },
        options,
        sent);
    return Task<Result<std::vector<Receipt>>>(std::move(state));
  }

  /// Sends a message and waits for the answer of whoever consumes it (reply()). The time-out is for
  /// both ways. Blocks; not on an I/O thread.
  /// @return kRequestTimeout if it was sent and nobody replied in time
  Result<MessageView> request(Message message, SendOptions options = {});
  /// `done` is called exactly once, as that of async_send().
  template <std::invocable<Result<MessageView>> F>
  void async_request(Message message, F&& done, SendOptions options = {}) {
    start_request(std::move(message), ReplyCallback(std::forward<F>(done)), options);
  }
  /// For `co_await`, or .get(); the message is a named object, moved in.
  template <std::same_as<Message> M>
  Task<Result<MessageView>> async_request(M&& message, SendOptions options = {}) {
    auto state = std::make_shared<detail::TaskState<Result<MessageView>>>();
    start_request(
        std::move(message),
        [state](Result<MessageView> r) { state->complete(std::move(r)); },
        options);
    return Task<Result<MessageView>>(std::move(state));
  }
  /// Answers a request that a consumer received; blocks, as in a listener. Topic and addressee come
  /// from the request.
  /// @return kCreateReply if the message is no request
  Result<Receipt> reply(const MessageView& request, Message answer, SendOptions options = {});

  /// Takes back a message delayed to any time (Message::delay, deliver_at) that is not delivered
  /// yet. Blocks; not on an I/O thread.
  /// @return the id of the message; kInvalidArgument for a handle that is none
  Result<std::string> recall(std::string_view topic, std::string_view recall_handle);

  /// Writable queues of a topic, for choosing one. Blocks; not on an I/O thread.
  Result<std::vector<Queue>> queues(std::string_view topic);

  /// Sends what lingers and waits as close() does, but cancels nothing and leaves the producer open.
  /// @return kTimeout if something is still in flight; kInvalidArgument on an I/O thread
  Result<void> flush(std::chrono::milliseconds deadline);

  /// Replaces the selector plug-in while messages are sent, by what its file holds now. Arguments as
  /// ProducerOptions::selector and selector_options; an empty name removes it. Not on an I/O thread.
  /// @return the errors of open(); the old selector stays then
  Result<void> set_selector(const std::string& selector, const std::string& options = {});

  /// Replaces AutoBatchOptions::codec while messages are sent.
  /// @return kInvalidArgument without automatic batching
  Result<void> compress_batches(BatchCodec codec);

  /// Waits until nothing is in flight and the callbacks have run, at most so long, then closes. On the
  /// only thread of an executor it waits to the end for callbacks that are due there, then runs them.
  /// @return kTimeout if something had to be cancelled; kInvalidArgument on an I/O thread, where the
  /// producer stays open: its destructor does not wait
  Result<void> close(std::chrono::milliseconds deadline);
  /// For `co_await`, on any thread.
  Task<Result<void>> async_close(std::chrono::milliseconds deadline);

 private:
  Producer(std::shared_ptr<detail::ProducerCore> core,
           std::shared_ptr<detail::ClientCore> client) noexcept;
  void start(Message message, Callback done, const SendOptions& options);
  void start_ref(const MessageRef& message, RefCallback done, const SendOptions& options);
  void start_batch(std::span<const Message> messages,
                   BatchCallback done,
                   const SendOptions& options,
                   std::vector<Receipt>* sent);
  void start_request(Message message, ReplyCallback done, const SendOptions& options);
  std::shared_ptr<detail::ClientCore> client_;
  std::shared_ptr<detail::ProducerCore> core_;
};

}  // namespace tenon::sdk

// Receives messages that are acknowledged one by one: RocketMQ 5's POP.
#pragma once

#include "tenon/sdk/client.h"
#include "tenon/sdk/hooks.h"
#include "tenon/sdk/message.h"
#include "tenon/sdk/push_consumer.h"
#include "tenon/sdk/result.h"
#include "tenon/sdk/task.h"

#include <chrono>
#include <cstddef>
#include <map>
#include <memory>
#include <span>
#include <stop_token>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::sdk {

namespace detail {
class PopCore;
}

struct PopConsumerOptions {
  std::string group{};  ///< 1 to 255 characters as of a topic; not one of push or pull consumers
  std::map<std::string, Subscription> subscriptions{};  ///< all members must have the same
  StartPosition start = FromLast{};                     ///< FromLast or FromFirst
  /// How long the group does not get a received message again; 1 ms to 12 h.
  std::chrono::milliseconds invisible{30'000};
  /// A queue delivers nothing while earlier messages of it are invisible and not acknowledged.
  bool fifo = false;
  /// They run in receive(), `before` and `after` once for each message. What a hook does not want is
  /// acknowledged.
  std::vector<ConsumeHook> hooks{};
};

struct ReceiveOptions {
  std::size_t max = 32;                    ///< messages; 1 to 32
  std::chrono::milliseconds wait{20'000};  ///< for the first message; 0: only what is there
  std::chrono::milliseconds invisible{0};  ///< 0: that of the consumer
  std::stop_token stop{};                  ///< ends the wait
};

/// A message and the right to acknowledge it.
struct Delivery {
  MessageView message{};
  /// All that ack() and set_invisible() read, so another consumer of the group can be given it.
  std::string handle{};
};

/// Handle of a consumer that owns no queues: a group may have any number of members, and a slow
/// message holds up no other. At-least-once: what is not acknowledged within its invisible time is
/// delivered again, until the group's retries are used up. Nothing is fetched ahead.
/// Thread: any number at once, but no I/O thread; every function blocks, except the async ones.
class TENON_SDK_API PopConsumer {
 public:
  /// @return kInvalidArgument naming the option; kConflict if the group is open in this Client
  static Result<PopConsumer> open(Client& client, PopConsumerOptions options);

  PopConsumer(PopConsumer&&) noexcept;
  PopConsumer& operator=(PopConsumer&&) noexcept;
  ~PopConsumer();

  /// Messages of one topic from one broker; topics and brokers take turns. Empty when the wait is
  /// over or a stop was requested. A broker that fails is tried again while the others deliver.
  /// @return kRefused at once for a filter or an account that a broker rejects; kUnsupported for a
  /// broker without POP; kCancelled after close(); why no broker could be asked during the wait
  Result<std::vector<Delivery>> receive(const ReceiveOptions& options = {});

  /// The message is done. May be repeated. Follows a change of the broker's master.
  Result<void> ack(const Delivery& delivery);
  /// One request to each broker concerned. @return the first failure; all may be given again
  Result<void> ack(std::span<const Delivery> deliveries);
  /// The message is delivered again so long from now: more time to work on it, or a retry after a
  /// pause. Replaces the handle. @param invisible  0 to 12 h
  Result<void> set_invisible(Delivery& delivery, std::chrono::milliseconds invisible);

  /// Adds a topic, or replaces what is wanted of it.
  Result<void> subscribe(std::string_view topic, const Subscription& subscription = {});
  /// What was received can still be acknowledged. @return kNotFound if it is not subscribed
  Result<void> unsubscribe(std::string_view topic);

  /// Ends the calls of receive() and leaves the group. Unacknowledged messages stay invisible for
  /// their time.
  Result<void> close();

  // For `co_await`, on any thread. They do what the functions above do.
  /// Arguments as in ReceiveOptions. close() ends the wait.
  Task<Result<std::vector<Delivery>>> async_receive(
      std::size_t max = 32, std::chrono::milliseconds wait = std::chrono::seconds(20));
  Task<Result<void>> async_ack(const Delivery& delivery);
  Task<Result<void>> async_ack(std::span<const Delivery> deliveries);
  /// The delivery must live until the task has finished.
  Task<Result<void>> async_set_invisible(Delivery& delivery, std::chrono::milliseconds invisible);
  Task<Result<void>> async_close();

 private:
  PopConsumer(std::shared_ptr<detail::PopCore> core,
              std::shared_ptr<detail::ClientCore> client) noexcept;
  std::shared_ptr<detail::ClientCore> client_;
  std::shared_ptr<detail::PopCore> core_;
};

}  // namespace tenon::sdk

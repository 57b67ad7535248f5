// Messages: a plain struct for sending, a shared immutable view for receiving.
#pragma once

#include "tenon/sdk/result.h"

#include <chrono>
#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::sdk {

/// One queue of a topic on one broker. The order is the one all members of a group use.
struct Queue {
  std::string topic{};
  std::string broker{};
  int id = 0;
  friend auto operator<=>(const Queue&, const Queue&) = default;
};

/// A message to be sent. It is moved in and never changed behind the caller's back.
struct Message {
  std::string topic{};              ///< 1 to 127 of % | a-z A-Z 0-9 _ -
  std::string body{};               ///< 1 byte to ProducerOptions::max_body_bytes
  std::string tag{};                ///< consumers select by it
  std::vector<std::string> keys{};  ///< for finding the message later; no blanks inside a key
  int delay_level = 0;              ///< 0 at once; 1 to 18: 1s 5s 10s 30s 1m … 10m 20m 30m 1h 2h
  // At most one of the three. Any time is understood by Tenon and by RocketMQ 5 brokers; RocketMQ 4
  // brokers deliver such a message at once.
  std::chrono::milliseconds delay{0};                                 ///< after being stored
  std::optional<std::chrono::system_clock::time_point> deliver_at{};  ///< at this time
  std::map<std::string, std::string> properties{};  ///< no system names, no U+0001 or U+0002
  bool wait_store_ok = true;  ///< false: RocketMQ, but not Tenon, skips disk and replica
  std::int32_t flag = 0;      ///< stored as it is
};

/// A message whose parts stay the caller's, for Producer::async_send_ref(). The members are those of
/// Message, and need to be valid only until that call has returned.
struct MessageRef {
  std::string_view topic{};
  std::string_view body{};
  std::string_view tag{};
  std::string_view keys{};  ///< joined by one blank
  std::span<const std::pair<std::string_view, std::string_view>> properties{};
  bool wait_store_ok = true;
  std::int32_t flag = 0;
};

/// Of a message that is stored with everything the broker promises.
struct Receipt {
  std::string id{};         ///< the id that consumers see; batch: all ids, joined by commas
  std::string offset_id{};  ///< the broker's id, by which it finds the message without an index
  Queue queue{};
  std::int64_t queue_offset = -1;
  std::string transaction_id{};
  std::string region{};
  std::string recall_handle{};  ///< of a message delayed to any time: for Producer::recall()
  /// Always true: a send that is not confirmed fails with Errc::kUnconfirmed.
  static constexpr bool durable() noexcept { return true; }
};

/// What a Receipt tells, without a string of its own. Valid during the callback that gets it.
class TENON_SDK_API ReceiptRef {
 public:
  /// Of message `index` of the `count` that one request has carried.
  ReceiptRef(const Receipt& request,
             std::string_view id,
             std::size_t index,
             std::size_t count) noexcept
      : request_(&request),
        id_(id),
        index_(index),
        count_(count) {}

  std::string_view id() const noexcept { return id_; }
  std::string_view offset_id() const noexcept;
  const Queue& queue() const noexcept { return request_->queue; }
  std::int64_t queue_offset() const noexcept;
  /// Makes `out` a Receipt to keep, in the memory that it has.
  void copy_to(Receipt& out) const;

 private:
  const Receipt* request_;
  std::string_view id_;
  std::size_t index_;
  std::size_t count_;
};

namespace detail {
struct MessageBlock;
struct MessageSlot;
}  // namespace detail

/// A received message: views into the buffer it arrived in. A copy is a reference count; everything
/// returned as a view is valid as long as some copy of the MessageView is. Thread: any.
class TENON_SDK_API MessageView {
 public:
  MessageView() noexcept = default;
  MessageView(const MessageView& other) noexcept;
  MessageView(MessageView&& other) noexcept
      : block_(std::exchange(other.block_, nullptr)),
        slot_(std::exchange(other.slot_, nullptr)) {}
  MessageView& operator=(MessageView other) noexcept {
    std::swap(block_, other.block_);
    std::swap(slot_, other.slot_);
    return *this;
  }
  ~MessageView();
  explicit operator bool() const noexcept { return slot_ != nullptr; }

  std::string_view topic() const noexcept;  ///< of a retry: the topic it was sent to at first
  /// Body as the sender gave it; inflated on the first call. Empty if it cannot be (damaged()).
  std::string_view body() const;
  std::span<const std::byte> body_bytes() const;
  std::string_view raw_body() const noexcept;  ///< as stored, maybe compressed
  bool damaged() const;                        ///< the compressed body cannot be inflated
  std::string_view tag() const noexcept;
  std::string_view keys() const noexcept;  ///< joined by one blank
  std::optional<std::string_view> property(std::string_view name) const noexcept;
  std::vector<std::pair<std::string_view, std::string_view>> properties() const;
  std::string_view broker() const noexcept;
  int queue_id() const noexcept;
  std::int64_t queue_offset() const noexcept;
  Queue queue() const;     ///< where it was read from: of a retry the queue of the retry topic
  std::string id() const;  ///< as the sender's Receipt::id
  std::string offset_id() const;
  std::chrono::system_clock::time_point born_time() const noexcept;
  std::chrono::system_clock::time_point store_time() const noexcept;
  std::string born_host() const;         ///< "ip:port"
  std::string store_host() const;        ///< "ip:port"
  int reconsume_times() const noexcept;  ///< 0 at the first delivery
  std::int32_t flag() const noexcept;
  std::int32_t sys_flag() const noexcept;
  std::int64_t physical_offset() const noexcept;

 private:
  friend struct detail::MessageBlock;
  MessageView(detail::MessageBlock* block, detail::MessageSlot* slot) noexcept
      : block_(block),
        slot_(slot) {}
  detail::MessageBlock* block_ = nullptr;
  detail::MessageSlot* slot_ = nullptr;
};

}  // namespace tenon::sdk

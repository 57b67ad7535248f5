// Messages of separate sends that share one request, in wire form.
#pragma once

#include "client/identity.h"
#include "producer/retry.h"

#include "tenon/sdk/producer.h"

#include <boost/container/vector.hpp>

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace tenon::sdk::detail {

using SendDone = std::variant<Producer::Callback, Producer::RefCallback>;

/// What a request has once for all of its messages.
struct BatchKind {
  std::uint64_t timeout_ns = 0;
  std::int32_t sys_flag = 0;  ///< brokers copy it to each message, so compressed ones can share
  SendForm form = SendForm::kAsync;
  bool wait_store_ok = true;
  bool fixed_queue = false;
  friend bool operator==(const BatchKind&, const BatchKind&) = default;
};

/// One message on its way into a batch.
struct BatchPart {
  static constexpr std::size_t kHeadBytes = 22;
  std::string_view id{};
  std::string_view body{};
  std::string_view properties{};
  std::int32_t flag = 0;
  std::size_t counted_bytes = 0;  ///< towards in_flight_max_bytes

  std::size_t entry_bytes() const noexcept {
    return kHeadBytes + body.size() + properties.size() + 1;
  }
  void write_entry(char* at) const noexcept;  ///< entry_bytes() of them
};

/// Thread: filled under the lock of the Batcher; once it has left, only callbacks are taken out.
class AutoBatch {
 public:
  BatchKind kind{};
  std::int64_t born_ms = 0;
  std::uint64_t begin_ns = 0;    ///< of its oldest message
  int attempts = 0;              ///< that hooks have seen, as a part of larger batches too
  bool outcome_unknown = false;  ///< of those attempts
  bool offered = false;          ///< its response has offered compression

  void reserve(std::size_t count, std::size_t bytes);
  void add(const BatchPart& message, SendDone&& done);
  void clear() noexcept;  ///< keeps its memory
  /// A batch of the messages from `first` to before `last`, which takes their callbacks.
  AutoBatch take(std::size_t first, std::size_t last);

  std::size_t size() const noexcept { return members_.size(); }
  std::size_t counted_bytes() const noexcept { return counted_bytes_; }
  std::string_view entries() const noexcept { return {entries_.data(), entries_.size()}; }
  BatchPart part(std::size_t index) const noexcept;
  std::size_t capacity_bytes() const noexcept {
    return entries_.capacity() + members_.capacity() * sizeof(Member);
  }
  /// Calls the callback of one message and lets it go. @param scratch  as `out` of result_of()
  void complete(std::size_t index, const Result<Receipt>& whole, Result<Receipt>& scratch);
  /// Makes `out` the result of one message from that of the request, in the memory that it has.
  void result_of(std::size_t index, const Result<Receipt>& whole, Result<Receipt>& out) const;

 private:
  struct Member {
    explicit Member(SendDone&& callback) noexcept
        : done(std::move(callback)) {}
    SendDone done;
    std::array<char, kMessageIdChars> id{};
    std::size_t counted_bytes = 0;
    std::uint32_t at = 0;  ///< of its entry
    std::uint32_t body_bytes = 0;
    std::int32_t flag = 0;
    std::uint16_t properties_bytes = 0;
  };
  std::string_view id_of(std::size_t index) const noexcept {
    return {members_[index].id.data(), kMessageIdChars};
  }

  boost::container::vector<char> entries_{};  ///< can grow without being zeroed
  std::vector<Member> members_{};
  std::size_t counted_bytes_ = 0;
};

/// Batches that have ended, for their memory: fresh pages cost more than filling them. Thread: any.
class BatchPool : public std::enable_shared_from_this<BatchPool> {
 public:
  std::shared_ptr<AutoBatch> take();  ///< comes back with its last reference

 private:
  void recycle(std::unique_ptr<AutoBatch> batch) noexcept;

  std::mutex mutex_{};
  std::array<std::unique_ptr<AutoBatch>, 64> free_{};
  std::size_t count_ = 0;
  std::size_t bytes_ = 0;
};

}  // namespace tenon::sdk::detail

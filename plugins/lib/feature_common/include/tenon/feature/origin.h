// A waiting message belongs to one life of its topic, and ends when that topic is deleted. Its position
// in the log tells the life, so each copy is appended with the origin of the record that it replaces.
#pragma once

#include "tenon/base/clock.h"
#include "tenon/proto/message.h"
#include "tenon/record/log_reader.h"

#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>

namespace tenon::feature {

/// A stored message, and the topics whose deletion ends it. Views into its record.
struct Origin {
  std::uint64_t phys = 0;
  std::array<std::string_view, 2> topics{};  ///< empty = none; the second is the one of a retry
};

/// The status of a record that is not appended because its origin has ended.
inline constexpr tenon_status kOriginEnded = TENON_NOT_FOUND;

/// Of a delayed, scheduled or half message.
Origin origin_of_waiting(const proto::MessageView& message);
/// Of a message that a consumer sends back.
Origin origin_of_failed(const proto::MessageView& message);
/// For reports, and to save work. Only an append with the origin rules out a deletion that comes next.
bool has_ended(const record::LogReader& log, const Origin& origin) noexcept;

/// Counts the messages whose origin has ended, and logs one now and then. Thread: any.
class DroppedMessages {
 public:
  explicit DroppedMessages(const Clock& clock)
      : clock_(clock) {}

  void note(const proto::MessageView& message);
  std::uint64_t count() const noexcept { return count_.load(std::memory_order_relaxed); }

 private:
  const Clock& clock_;
  std::atomic<std::uint64_t> count_{0};
  std::atomic<std::uint64_t> quiet_until_ns_{0};
};

}  // namespace tenon::feature

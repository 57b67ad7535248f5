// This file decodes the response to a pull, and identifies messages.
#pragma once

#include "tenon/base/result.h"
#include "tenon/proto/command.h"
#include "tenon/proto/message.h"

#include <cstdint>
#include <deque>
#include <string>
#include <vector>

namespace tenon::mirror {

inline constexpr std::int64_t kOffsetMax = std::int64_t{1} << 60;

/// The sum hashes id, born time, attempts and body. A copy has the sum of its original, and a
/// delivery that of its waiting message. Sums are stored, so the formula must never change.
std::int64_t sum_of(const proto::MessageView& message) noexcept;

std::string_view property_of(const proto::MessageView& message, std::string_view name) noexcept;
/// The property holds a time or a position. The result is 0 if it is missing.
std::int64_t number_in(const proto::MessageView& message, std::string_view name) noexcept;

/// RocketMQ records each pop in a check point, scheduled for this topic at the invisible time's end.
inline constexpr std::string_view kRevivePrefix = "rmq_sys_REVIVE_LOG_";
/// The result is the consumer group of such a check point, and empty for any other record.
std::string popping_group(const proto::MessageView& record);

/// A Pulled is a response that found the queue, with or without messages.
class Pulled {
 public:
  /// Inner batches are split. The error is kCorrupt for a damaged message, or else refusal_in().
  static Result<Pulled> from(proto::Command response);

  /// The result is null if the response has no message at that offset.
  const proto::MessageView* find(std::int64_t offset) const noexcept;

  std::int64_t min_offset = 0;
  std::int64_t max_offset = 0;
  std::int64_t next_offset = 0;
  std::size_t bytes = 0;
  std::vector<proto::MessageView> messages{};  ///< The offsets ascend.

  Pulled(Pulled&&) = default;
  Pulled& operator=(Pulled&&) = default;

 private:
  Pulled() = default;
  Result<> add(const proto::MessageView& record);

  std::deque<std::string> texts_{};  ///< The views point into these, which a move leaves in place.
};

/// The code is kBusy if the request may succeed later, kNotFound for a missing topic, else kDenied.
Error refusal_in(const proto::Command& response);

}  // namespace tenon::mirror

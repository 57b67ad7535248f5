// The messages in the response to a pull, and what tells one message from another.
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

/// A hash of id, born time, attempts and body. A copy shares it with its original, and a delivery with
/// the message that has waited. It is stored, so it must never change.
std::int64_t sum_of(const proto::MessageView& message) noexcept;

std::string_view property_of(const proto::MessageView& message, std::string_view name) noexcept;
/// A time or a position; 0 if the property is missing.
std::int64_t number_in(const proto::MessageView& message, std::string_view name) noexcept;

/// RocketMQ notes each pop in a check point, which waits for this topic until the invisible time is over.
inline constexpr std::string_view kRevivePrefix = "rmq_sys_REVIVE_LOG_";
/// The consumer group of such a check point; empty for another record of that topic.
std::string popping_group(const proto::MessageView& record);

/// A response that found the queue, whether or not it has messages.
class Pulled {
 public:
  /// Takes inner batches apart. @return kCorrupt for a damaged message; else the source's refusal
  static Result<Pulled> from(proto::Command response);

  std::int64_t min_offset = 0;
  std::int64_t max_offset = 0;
  std::int64_t next_offset = 0;
  std::size_t bytes = 0;
  std::vector<proto::MessageView> messages{};  ///< by ascending offset

  Pulled(Pulled&&) = default;
  Pulled& operator=(Pulled&&) = default;

 private:
  Pulled() = default;
  Result<> add(const proto::MessageView& record);

  std::deque<std::string> texts_{};  ///< what the views point into; a move leaves them in place
};

/// kBusy if the same request may succeed later, kNotFound for a topic that is gone, else kDenied.
Error refusal_in(const proto::Command& response);

}  // namespace tenon::mirror

// The response to LIST_SCHEDULED or LIST_DELAYED: where waiting messages are in the log, the soonest
// first. It has none of their content; that is read by position, with the right to each message.
#pragma once

#include "tenon/base/clock.h"
#include "tenon/feature/broker.h"
#include "tenon/feature/exchange.h"
#include "tenon/proto/json.h"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::feature {

/// Whether a waiting record is bound for the retry topic of a consumer group.
bool is_waiting_retry(const proto::MessageView& message);

/// Of a request with the optional fields topic, state, max and cursor. Thread: one.
class WaitingPage {
 public:
  /// Where a list goes on. Each feature gives the numbers their meaning.
  using Cursor = std::vector<std::int64_t>;

  WaitingPage(Broker& broker, const Request& request);

  /// Empty at the start; nothing if the request's is malformed.
  std::optional<Cursor> cursor() const;
  /// It has enough entries, or has taken long enough.
  bool is_full() const noexcept;
  /// Adds the message if the request asks for its topic and state.
  /// @param order_ms  by which the list is sorted
  void offer(const proto::MessageView& message,
             std::string_view state,
             std::int64_t due_ms,
             std::int64_t order_ms,
             const Cursor& behind_it);
  /// @param more_ms  nothing that is left comes before this time; nothing if the list has ended
  Reply finish(const Cursor& end, std::optional<std::int64_t> more_ms);
  static Reply bad_cursor();

 private:
  const Clock& clock_;
  const Log& log_;
  const proto::CommandView& request_;
  const std::uint64_t deadline_ns_;
  std::int32_t room_;
  std::string body_{};
  proto::JsonWriter out_{body_};
};

}  // namespace tenon::feature

// The first step of a move to another broker group. One append ends a waiting message and stores it in
// an envelope for the outbox, so it is either delivered here or moved, never both.
//
// The envelope's body is the record that the target will put into its timer.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/feature/exchange.h"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::feature {

/// A property of an envelope: the broker group that the message is bound for.
inline constexpr std::string_view kMoveTarget = "TENON_MOVE_TO";
/// Of a node that, as master, keeps and counts what is in the outbox.
inline constexpr std::string_view kOutboxCapability = "timer.outbox";

/// Of one MoveCode::kWithdrawScheduled or kWithdrawDelayed. Thread: one at a time, which may block.
class Withdrawal {
 public:
  Withdrawal(Broker& broker, const Request& request);

  /// Creates the outbox. A reply means: nothing can be withdrawn now.
  std::optional<Reply> begin();
  /// It has taken enough for one request, or an append has failed.
  bool is_over() const noexcept;
  /// @param message  of the timer or of a delay level
  /// @param mark     the prepared offset that ends its entry
  /// @return whether it is ended
  bool take(const proto::MessageView& message, std::int64_t due_ms, std::int64_t mark);
  /// @param cursor  empty if nothing is left to look at
  Reply finish(std::string cursor) const;
  std::string_view target() const noexcept { return target_; }

 private:
  tenon_status put_envelope(std::string_view body,
                            bool via_timer,
                            std::int64_t mark,
                            const Origin& origin);
  bool leave(std::string_view topic);

  Broker& broker_;
  const std::string_view target_;
  std::set<std::string_view> movable_{};
  std::set<std::string> staying_{};
  std::uint64_t deadline_ns_ = 0;
  std::size_t withdrawn_ = 0;
  std::size_t bytes_ = 0;
  tenon_status failure_ = TENON_OK;
};

/// Waits until neither a power cut nor a fail-over takes what the log has now, and it is in its queues.
/// A reply means: that is not certain.
std::optional<Reply> secure_log(const Log& log);

}  // namespace tenon::feature

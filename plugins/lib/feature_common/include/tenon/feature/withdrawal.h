// A withdrawal is the first step of a move to another broker group. One append ends a waiting
// message and stores it in an envelope for the outbox, so it is delivered here or moved, never both.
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

/// This property of an envelope names the broker group that the message is bound for.
inline constexpr std::string_view kMoveTarget = "TENON_MOVE_TO";
/// A node declares this capability if, as master, it keeps and counts the envelopes in the outbox.
inline constexpr std::string_view kOutboxCapability = "timer.outbox";

/// A Withdrawal serves one kWithdrawScheduled or kWithdrawDelayed, on a thread that may block.
class Withdrawal {
 public:
  Withdrawal(Broker& broker, const Request& request);

  /// The call creates the outbox. It returns a reply if nothing can be withdrawn now.
  std::optional<Reply> begin();
  /// A withdrawal is over when it has taken enough for one request, or an append has failed.
  bool is_over() const noexcept;
  /// The result is true if the scheduled or delayed message was withdrawn. `mark` is the prepared
  /// offset that ends its entry in the timer or the delay level.
  bool take(const proto::MessageView& message, std::int64_t due_ms, std::int64_t mark);
  /// @param cursor  is empty if no message is left to examine.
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

/// The call waits until the present log is dispatched, and survives a power cut and a fail-over. It
/// returns a reply if that is not certain.
std::optional<Reply> secure_log(const Log& log);

}  // namespace tenon::feature

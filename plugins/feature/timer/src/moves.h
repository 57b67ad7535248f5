// Both ends of a move of waiting messages between broker groups (proto::MoveCode, README.md).
#pragma once

#include "move_index.h"
#include "timer_service.h"

#include "tenon/feature/exchange.h"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>

namespace tenon::feature {

/// Thread: any that may block.
class Moves {
 public:
  Moves(Broker& broker, TimerService& service, std::chrono::nanoseconds resume_after)
      : broker_(broker),
        service_(service),
        resume_after_ns_(static_cast<std::uint64_t>(resume_after.count())),
        index_(broker) {}

  void lead();  ///< the log may have been cut

  Reply withdraw(const Request& request);
  Reply read_outbox(const Request& request);
  Reply accept(const Request& request);
  /// The call sends one page of an unattended outbox to its target. The result is true on success.
  bool resume();

  /// Calls `store` unless the message is elsewhere; it cannot leave meanwhile. The handle of another
  /// broker group is good for a message that has moved here.
  Reply recall_here(const RecallHandle& handle, const std::function<Reply()>& store);

  /// In the outbox, and not confirmed by their target. Reads no disk, like the next.
  std::int64_t pending() const;
  /// Whether somebody has worked on a move in the last seconds.
  bool is_attended() const noexcept;
  void holds(const tenon_queue_sink& out) const;  ///< as tenon_feature.holds

 private:
  std::int64_t first_pending() const;
  void confirm(std::int64_t end) const;
  /// @return why it is rejected; empty if the timer has it
  std::string store_arrival(const proto::MessageView& message);

  Broker& broker_;
  TimerService& service_;
  const std::uint64_t resume_after_ns_;
  std::int64_t rejected_at_ = -1;  ///< A target has rejected the page at this offset in resume().
  std::atomic<std::uint64_t> attended_until_ns_{0};
  std::mutex mutex_{};
  MoveIndex index_;
};

}  // namespace tenon::feature

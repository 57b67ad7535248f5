// What waits in the timer, for operators. The wheel also holds recalls and the messages that they
// cancel, until their time; neither is listed or counted here.
#pragma once

#include "timer_service.h"

#include "tenon/feature/exchange.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

namespace tenon::feature {

/// Memory: 64 bytes for each pending recall. Thread: any that may block.
class TimerReport {
 public:
  TimerReport(Broker& broker, TimerService& service)
      : broker_(broker),
        service_(service) {}

  /// The response to LIST_SCHEDULED.
  Reply list(const Request& request);
  /// Of the messages that will be delivered; nothing on a replica, and while it is unknown.
  std::optional<std::int64_t> count();

 private:
  /// TIMER_OUT_MS, and a hash of recall_key().
  using Recalled = std::pair<std::int64_t, std::size_t>;

  /// Reads on in the consume queue, which tells recalls by their tag. @return whether to its end
  bool find_recalls();
  /// Reads on in the pending recalls that the digest lists. @return whether to their end
  bool read_listed_recalls(std::int64_t now_ms, std::uint64_t deadline_ns);
  /// @param listed  no earlier copy of it was noted
  void note_recall(const proto::MessageView& message, std::int64_t now_ms, bool listed);
  /// Nothing for a record that will not be delivered.
  std::optional<std::int64_t> due_ms(const proto::MessageView& message);

  Broker& broker_;
  TimerService& service_;
  std::mutex mutex_{};
  std::uint64_t tenure_ = 0;
  std::int64_t read_offset_ = 0;
  std::set<std::int64_t> listed_{};              ///< offsets of unread recalls in front of it
  std::map<Recalled, std::int64_t> recalled_{};  ///< entries of the wheel, the message's too
  std::int64_t cancelled_ = 0;                   ///< their sum
};

}  // namespace tenon::feature

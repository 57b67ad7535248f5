// The journal as a topic of the broker's log.
#pragma once

#include "ledger.h"

#include "tenon/feature/broker.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::pop {

inline constexpr std::string_view kJournalTopic = "TENON_POP_JOURNAL";

/// Of a change: how its append went, and where it ends; 0 if it needed none.
struct Journaled {
  tenon_status status = TENON_OK;
  std::uint64_t end = 0;
};

/// A ledger, and the mutex that guards it.
struct JournalPart {
  Ledger* ledger = nullptr;
  std::mutex* mutex = nullptr;
};

/// Each tenure, and each append after one that failed, begins with the whole state; so the log never
/// has events behind a gap. Times are monotonic. Thread: any that may block and holds no part's
/// mutex; replay() and set_parts() while no other uses it.
class JournalLog {
 public:
  /// Declares its topic and its checkpoint, so it belongs into attach.
  explicit JournalLog(feature::Broker& broker);

  std::unique_ptr<Ledger> replay(std::int64_t now_ms, std::int64_t lease_until_ms);
  /// The position in the log of the last record that replay() has read.
  std::uint64_t replayed_phys() const noexcept { return replayed_phys_; }
  /// Together they are the whole state.
  void set_parts(std::vector<JournalPart> parts) { parts_ = std::move(parts); }
  /// Appends the events of one part, unless a whole state has taken them in.
  /// @return a negative status if the log lacks a change; the end of the tenure's last record
  Journaled flush(std::size_t part, std::int64_t now_ms);

  /// The next flush writes the whole state.
  void invalidate();
  bool outdated() const noexcept { return outdated_; }
  /// Calls invalidate() if retention has taken the whole state, or may soon.
  void keep_ahead_of_retention(std::int64_t now_ms);
  /// Holds the log from the last whole state that is safe on this node. Thread: any that may block.
  void hold(const tenon_queue_sink& out) const;
  /// Writes the whole state again if it begins in front of that position.
  void relieve(std::uint64_t below, std::int64_t now_ms);

 private:
  std::vector<std::string> take_events(std::size_t part) const;
  std::vector<std::string> take_whole_state() const;
  tenon_status append(const std::vector<std::string>& bodies, std::int64_t& first_offset);

  feature::Broker& broker_;
  feature::Checkpoints checkpoints_;
  std::uint64_t replayed_phys_ = 0;
  std::vector<JournalPart> parts_{};
  std::mutex mutex_{};  ///< for the rest, so that no events come into a whole state
  std::uint64_t end_ = 0;
  std::int64_t state_offset_ = -1;  ///< of the last whole state of this tenure
  std::int64_t state_ms_ = 0;
  std::size_t state_bytes_ = 0;
  std::size_t bytes_ = 0;  ///< from that state on
  std::atomic<bool> outdated_{false};
  tenon_status failure_ = TENON_OK;
  std::int64_t retry_ms_ = 0;
};

}  // namespace tenon::pop

// config/timerDigest has a summary of each entry of the timer queue that may still be pending. A start,
// a promotion and a stop read it in place of records that are spread over the whole log.
//
// Every node writes its own, whatever its role. It appends the entries up to the master's last safe
// checkpoint while their records are still in the page cache, and leaves out what that calls done.
// When much of the file is done, it writes the file anew. So the size follows the number of pending
// entries, and memory holds only the heads of the blocks.
//
// The digest decides nothing. Only the blocks in front of any damage and of any cut of the log count,
// and the reader takes the rest from the queue.
#pragma once

#include "digest_format.h"
#include "timer_queue.h"
#include "timer_rules.h"

#include "tenon/base/result.h"
#include "tenon/feature/broker.h"

#include <cstdint>
#include <filesystem>
#include <functional>
#include <mutex>
#include <optional>
#include <vector>

namespace tenon::feature {

/// @param item  must have a message
/// @param record  what read_timer_record() says about it
TimerSummary summary_of(const TimerQueue::Item& item, const std::optional<TimerRecord>& record);

/// Thread: any that may block.
class TimerDigest {
 public:
  using Visitor = std::function<void(const TimerSummary&)>;

  explicit TimerDigest(Broker& broker);

  /// Reads the queue up to a safe checkpoint. If that takes long, the next call goes on.
  Result<> advance(const Checkpoint& safe);
  /// Returns the head of the last block that is right for this log.
  std::optional<DigestHead> last();
  /// Visits the entries in the order of the queue. Some may be done, or replaced by a later one.
  /// @return the offset from which the caller must read the queue itself
  std::int64_t read(const Visitor& visit);

 private:
  bool fits_log(const DigestHead& head) const;
  void load_heads();
  void drop_void_blocks();
  void read_blocks(const Visitor& visit);
  std::vector<TimerSummary> summarise(DigestHead& head, std::uint64_t deadline_ns);
  Result<> append(DigestHead head, const std::vector<TimerSummary>& entries);
  bool is_worth_compacting(const TimerDone& done) const;
  Result<> compact(DigestHead head);
  std::int64_t end() const { return heads_.empty() ? 0 : heads_.back().to; }
  std::uint64_t file_bytes() const;

  const Clock& clock_;
  Log& log_;
  const std::filesystem::path file_;
  std::mutex mutex_{};
  bool loaded_ = false;
  std::vector<DigestHead> heads_{};  ///< of the first blocks of the file
};

}  // namespace tenon::feature

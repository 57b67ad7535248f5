// The thread that writes the log's checksums, and reads the whole log again and again to find damage
// before a consumer does.
#pragma once

#include "base/options.h"
#include "base/waker.h"
#include "integrity/integrity.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <thread>

namespace tenon::store_file {

/// Thread: start() and stop() control, the rest any.
class Scrubber {
 public:
  /// What the store does for it, on its thread and with Integrity::lock().
  struct Hooks {
    std::function<std::uint64_t()> dispatched{};
    std::function<void()> before_first_seal{};
    /// Compares queues and key index with a sound record. @return whether a queue entry was rebuilt
    std::function<bool(const proto::MessageView&)> check_record{};
    /// Drops what check_record has read ahead. It needs no lock.
    std::function<void()> forget_queues{};
    /// Checks some links of the key index. @return how many bytes; 0 when all are done
    std::function<std::uint64_t()> check_index{};
  };

  Scrubber(CommitLog& log,
           Integrity& integrity,
           const Options& options,
           const store::HostServices& host)
      : log_(log),
        integrity_(integrity),
        options_(options),
        host_(host) {}

  void start(Hooks hooks);
  void stop();
  /// After stop(), when the log is on the disk.
  void seal_rest();

  /// Has the segment of phys read at once: a queue entry for a record there may be damaged.
  void suspect(std::uint64_t phys);
  /// The same after a repair, for what was derived from the damaged bytes.
  void revisit(std::uint64_t phys);
  /// Whether readers have lately met a damaged queue entry, and none was rebuilt since.
  bool suspects_queue_damage() const noexcept {
    return host_.mono_ns() < suspected_until_ns_.load();
  }
  /// Whether a segment of suspect() or revisit() has not been read to its end.
  bool has_urgent_work() {
    const std::scoped_lock lock(mutex_);
    return rushes_ || !urgent_.empty();
  }
  std::uint64_t scrubbed_bytes() const noexcept { return scrubbed_bytes_.load(); }
  std::uint64_t passes() const noexcept { return passes_.load(); }

 private:
  void end_suspicion();
  void run();
  void seal_round();
  bool seal(std::uint64_t end);
  bool urgent_step();
  void begin_pass();
  std::uint64_t pass_step();
  std::uint64_t scrub(std::uint64_t pos, std::uint64_t end);
  std::uint64_t scrub_frame(SegmentReader& reader,
                            Verifier& verifier,
                            std::uint64_t pos,
                            std::uint64_t limit);
  void save_position(std::uint64_t pos) const;
  std::uint64_t load_position() const;

  CommitLog& log_;
  Integrity& integrity_;
  const Options& options_;
  const store::HostServices& host_;
  Hooks hooks_{};

  // The thread's.
  struct Walk {
    std::uint64_t pos = 0;
    std::uint64_t end = 0;
    std::uint64_t cuts = 0;  ///< of the log, when pos was a frame boundary
  };
  std::uint64_t step(Walk& walk);
  std::optional<Walk> pass_{};
  std::optional<Walk> urgent_walk_{};
  std::uint64_t pass_due_ns_ = 0;
  std::uint64_t to_seal_ = 0;  ///< a frame boundary that is sealed once it is durable
  std::uint64_t to_seal_cuts_ = 0;
  std::size_t rechecked_ = 0;
  bool stamped_ = false;
  bool seal_failed_ = false;

  std::mutex mutex_{};
  bool rushes_ = false;                                    ///< by mutex_
  std::set<std::uint64_t> urgent_{};                       ///< segments; by mutex_
  std::map<std::uint64_t, std::uint64_t> suspected_ns_{};  ///< when each was last; by mutex_
  std::uint64_t late_until_ns_ = 0;  ///< Until then suspect() raises no alarm; by mutex_.
  std::atomic<std::uint64_t> suspected_until_ns_{0};
  std::atomic<std::uint64_t> scrubbed_bytes_{0};
  std::atomic<std::uint64_t> passes_{0};
  std::atomic<bool> stopping_{false};
  Waker waker_{};
  std::thread thread_{};
};

}  // namespace tenon::store_file

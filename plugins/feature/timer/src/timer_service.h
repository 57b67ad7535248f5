// Messages for any time: those with TIMER_DELAY_SEC, TIMER_DELAY_MS or TIMER_DELIVER_MS lie in the
// queue of rmq_sys_wheel_timer until their time and are then written to their own topic (spec: broker
// §12.3, store §19).
//
// The log is the only truth. An entry of the timer queue is pending until a record of the log ends
// it: its delivery, or a later copy of it in the timer queue, each of which names the entry in its
// prepared offset (ends_entry()). One append both delivers and says so, so a crash at any point
// neither loses nor repeats. config/timerPending shortens the start: it holds what was pending at one
// position of the log, and only the log behind it is read again (timer_rebuild.h). For replicas,
// which have no such file, checkpoints say the same in three numbers (TimerDone), and each node
// keeps the times of the entries that these leave pending (timer_digest.h).
//
// A stop also leaves the wheel of a 5.x broker (timer_handover.h), so that such a broker can go on.
//
// A recall is a record of the timer queue as well, due just before the message that it names; it is
// kept until the message's time has passed. What is more than the roll window away is written to the
// end of the queue again when the window is over, so that the retention of the log need not wait for
// it. That happens earlier when retention wants its segment.
//
// Memory: 12 bytes for each pending entry and 528 KiB (timer_wheel.h).
#pragma once

#include "timer_files.h"
#include "timer_handover.h"
#include "timer_queue.h"
#include "timer_rebuild.h"
#include "timer_rules.h"
#include "timer_wheel.h"

#include "tenon/base/clock.h"
#include "tenon/feature/broker.h"
#include "tenon/feature/carrying.h"
#include "tenon/feature/log.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/topics.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <unordered_map>
#include <unordered_set>
#include <vector>

namespace tenon::feature {

/// Life cycle: start() → stop(), any number of times → destructor. Status functions: any thread.
class TimerService {
 public:
  explicit TimerService(Broker& broker);  ///< declares its checkpoint
  ~TimerService() { stop(); }
  TimerService(const TimerService&) = delete;
  TimerService& operator=(const TimerService&) = delete;

  /// The thread finds what is pending first; nothing is delivered before. With the timer switched off
  /// it runs only for what was accepted before.
  /// @param log_end    before this master appended
  /// @param of_master  the last checkpoint of a 5.x master that this broker followed
  void start(std::uint64_t log_end, const std::optional<TimerCheck>& of_master);
  void stop();  ///< joins and writes the files; idempotent

  /// The response to GET_TIMER_CHECK_POINT; nothing while it is unknown.
  std::optional<TimerCheck> check_for_slaves() const;

  std::size_t pending() const noexcept { return pending_.load(std::memory_order_relaxed); }
  proto::KvTable status() const;  ///< the timer… keys of the runtime table (spec §16.2)
  /// As tenon_feature.holds. @param of_master  as for start(), on a replica
  void holds(const tenon_queue_sink& out, const std::optional<TimerCheck>& of_master) const;
  void relieve(const tenon_relief& relief);  ///< as tenon_feature.relieve

  /// Lets the digest follow the last safe checkpoint, in any role.
  Result<> advance_digest();
  TimerDigest& digest() noexcept { return digest_; }

  bool is_rebuilding() const noexcept { return phase_.load() == Phase::kRebuilding; }
  /// TimerWheel::soonest(), between two steps of the thread. @return nothing if that takes long
  std::optional<std::vector<TimerWheel::Place>> soonest(TimerWheel::Place from, std::size_t max);
  /// Returns when a step has begun and ended since the call. @return false if that takes long
  bool await_step();

  enum class Verdict : std::uint8_t {
    kEnded,  ///< by an append with ends_entry()
    kStays,
    kStop,  ///< it stays, and no further entry is offered
  };
  /// Offers up to `max` entries from `from` on, between two steps of the thread. Moves `from` behind
  /// the last that was judged. @return whether there may be more; nothing if none was offered in time
  std::optional<bool> end_early(TimerWheel::Place& from,
                                std::size_t max,
                                const std::function<Verdict(const TimerQueue::Item&)>& judge);

  void arrived() noexcept;  ///< an entry of the timer queue

 private:
  struct Recall {
    std::int64_t offset = 0;
    std::int64_t out_ms = 0;
  };
  enum class Phase : std::uint8_t { kOff, kRebuilding, kRunning };
  /// Work of another thread on the wheel.
  struct Look {
    std::mutex mutex{};
    std::packaged_task<void()> task{};  ///< empty once its caller has given up
  };

  /// @return false if the thread has not begun it in time; then it never will
  bool between_steps(std::function<void()> work);
  void serve_looks();
  void run(const std::optional<TimerCheck>& of_master);
  std::int64_t roll_window_ms() const noexcept;
  bool rebuild(const std::optional<TimerCheck>& of_master);
  bool step();
  void settle(bool all_done);
  std::int64_t oldest_pending() const;
  bool read_queue();
  bool deliver_due(std::int64_t now_ms);
  void deliver(const TimerQueue::Fetched& fetched,
               std::span<const std::int64_t> offsets,
               std::span<const std::int64_t> look_ms,
               std::int64_t now_ms);
  void deliver_items(std::span<const TimerQueue::Item> items,
                     std::span<const std::int64_t> look_ms,
                     std::int64_t now_ms);
  void add_delivery(const TimerQueue::Item& item, std::int64_t now_ms);
  void add_rolled(const TimerQueue::Item& item, const TimerRecord& record);
  void append_batch(std::span<const TimerQueue::Item> items,
                    std::span<const std::int64_t> look_ms,
                    std::int64_t now_ms);
  void put_back(std::int64_t look_ms, std::int64_t offset);
  void carry(std::uint64_t below);
  std::vector<TimerWheel::Place> places_before(std::int64_t end) const;
  void add_companions(std::vector<TimerWheel::Place>& places, std::uint64_t spare_bytes);
  void wait_for_repair(const TimerQueue::Item& item, std::int64_t now_ms);
  void give_up(const TimerQueue::Item& item, std::string_view reason, std::int64_t now_ms);
  void retry_later(std::int64_t offset, std::int64_t now_ms);
  void forget_recalls(std::int64_t done_ms);
  bool snapshot_due();
  void snapshot();
  void commit_snapshot(TimerPendingWriter& writer);
  void clear_wheel_files(bool foreign);
  void hand_over();
  std::vector<TimerUnit> units_at(std::vector<std::int64_t> offsets);

  Broker& broker_;
  const Clock& clock_;
  Log& log_;
  const std::filesystem::path pending_file_;
  const std::filesystem::path check_file_;
  Checkpoints checkpoints_;
  TimerDigest digest_;

  // The service's thread only.
  TimerQueue queue_;
  TimerWheel wheel_{0};
  std::int64_t read_offset_ = 0;
  std::int64_t deleted_below_ = 0;  ///< the queue's minimum when losses were last counted
  std::unordered_map<std::string, Recall> recalls_{};  ///< by recall_key(), of the last seconds
  std::unordered_set<std::int64_t> damaged_{};         ///< offsets that were logged as such
  std::vector<std::int64_t> slot_{};
  std::int64_t recalls_swept_ms_ = 0;
  std::vector<tenon_record> records_{};
  std::vector<tenon_append_result> results_{};
  std::vector<const TimerQueue::Item*> origins_{};
  std::vector<std::string> texts_ = std::vector<std::string>(TimerQueue::kBatch);
  std::uint64_t start_end_ = 0;  ///< of the log at start()
  std::optional<LogPoint>
      point_{};            ///< at which the wheel is what the log says; none after a change
  bool appended_ = false;  ///< and not waited for yet
  TimerDone done_{};       ///< `oldest` may lag
  std::size_t ended_since_oldest_ = 0;
  std::int64_t retry_ms_ = 0;  ///< something that was due waits in the wheel until then
  /// The store has refused an append, and gets the next one then.
  std::optional<std::chrono::steady_clock::time_point> stalled_until_{};
  std::int64_t step_ms_ = 0;  ///< the clock at the last step
  /// The entries from this one on were read after the clock last went back.
  std::int64_t steady_from_ = 0;
  CarryPlanner planner_{};
  std::uint64_t damage_limit_ = 0;  ///< of the last relief
  bool foreign_ = false;
  bool changed_ = false;
  bool snapshot_taken_ = false;     ///< since the start
  std::uint64_t snapshot_end_ = 0;  ///< end of the log at the last snapshot
  TimerPending head_{};             ///< of the last snapshot, without its entries
  LogPoint head_point_{};
  std::int64_t head_latest_ms_ = 0;
  std::thread saver_{};  ///< waits for the disk and replaces the files
  std::atomic<bool> saving_{false};
  std::atomic<bool> saved_{false};  ///< the last snapshot is on the disk

  std::mutex mutex_{};
  std::condition_variable wake_{};
  std::vector<std::weak_ptr<Look>> looks_{};  ///< at the wheel, for other threads
  std::atomic<Phase> phase_{Phase::kOff};
  std::atomic<bool> stopping_{false};
  std::atomic<bool> arrived_{false};
  std::atomic<std::size_t> pending_{0};
  std::atomic<std::int64_t> behind_{0};  ///< entries of the queue not read yet
  std::thread thread_{};
};

}  // namespace tenon::feature

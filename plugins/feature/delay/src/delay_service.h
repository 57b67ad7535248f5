// Delivers delayed messages: one queue of SCHEDULE_TOPIC_XXXX per level, read in order, each message
// put into its real topic when its time has come (spec: broker §12).
//
// The log decides how far a level is: each delivery names its entry (delay_mark()). Checkpoints
// shorten the start; delayOffset.json follows them, for RocketMQ.
#pragma once

#include "delay_queue.h"
#include "sightings.h"
#include "stand_in.h"

#include "tenon/base/clock.h"
#include "tenon/base/json_file.h"
#include "tenon/base/result.h"
#include "tenon/feature/broker.h"
#include "tenon/feature/carrying.h"
#include "tenon/feature/log.h"
#include "tenon/feature/withdrawal.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/topics.h"
#include "tenon/record/delay_levels.h"

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

namespace tenon::feature {

/// Life cycle: load() → start() → stop(), the two any number of times → destructor. The other
/// functions: any thread.
class DelayService {
 public:
  DelayService(Broker& broker, const DelayLevels& levels);  ///< declares its checkpoint
  ~DelayService() { stop(); }
  DelayService(const DelayService&) = delete;
  DelayService& operator=(const DelayService&) = delete;

  Result<> load();
  /// Before the first send. The thread finds the positions first; nothing is delivered before.
  /// @param log_end  before this master appended
  void start(std::uint64_t log_end);
  void stop();  ///< joins; idempotent

  void adopted();  ///< on a replica: a checkpoint of the master has come
  /// On a replica: a RocketMQ master's response to GET_ALL_DELAY_OFFSET. Blocks on the disk.
  Result<> adopt_offsets(std::string_view json);
  /// Writes delayOffset.json if it has changed; blocks on the disk.
  /// @param safe  a checkpoint that it is to follow
  Result<> persist(const std::optional<Checkpoint>& safe = std::nullopt);

  std::string offsets_json() const;  ///< answer of GET_ALL_DELAY_OFFSET
  proto::KvTable status() const;     ///< scheduleMessageOffset_<level> of the runtime table
  DelayOffsets offsets() const;
  std::int64_t pending() const;  ///< messages of all levels that are not delivered yet
  void holds(const tenon_queue_sink& out) const;  ///< as tenon_feature.holds
  void relieve(std::uint64_t below);              ///< as tenon_feature.relieve

  /// Ends the first messages of each level, between two rounds of deliveries. A level moves only from
  /// its head, so a message that stays holds back those behind it.
  Reply withdraw(Withdrawal& withdrawal);

  void arrived() noexcept;  ///< an entry of a level

 private:
  struct Level {
    std::int32_t number = 0;
    tenon_queue queue = 0;
    std::int64_t next = 0;
    std::int64_t head_store_ms = 0;  ///< of the entry at `next`, once it was found not to be due
    std::int64_t head_due_ms = 0;
    std::optional<std::uint64_t> failing_since_ns{};
    std::int64_t behind_damage = -1;  ///< the offset after the last one that has given way
    Sightings sightings{};
  };
  /// How a round ends, the most urgent last.
  enum class Left : std::uint8_t { kNothing, kWaiting, kDue };

  DelayHints correct_file(std::uint64_t log_end);
  void lower_saved(const DelayOffsets& limits);
  bool recover(DelayHints hints);
  void run();
  bool has_to_wait(Level& level, std::int64_t store_ms, std::int64_t due_ms) const;
  Left deliver_level(Level& level);
  bool deliver_next(Level& level, const tenon_index_entry& entry);
  bool give_way(Level& level, const tenon_index_entry& entry);
  tenon_status deliver_original(const Level& level, const Original& original);
  tenon_status deliver(const Level& level, const proto::MessageView& message);
  bool held_up(Level& level, std::string_view reason, tenon_status status);
  template <class End>
  void end_first(Level& level, const End& end);
  bool settle();
  void count(std::int32_t level);

  Broker& broker_;
  const Clock& clock_;
  const DelayLevels& levels_;
  Log& log_;
  JsonFile file_;
  Checkpoints checkpoints_;

  std::timed_mutex round_mutex_;  ///< for the following members
  bool recovered_ = false;
  CarryPlanner planner_{};
  std::uint64_t delivered_ = 0;  ///< and not counted yet, like the next
  std::uint64_t delivered_bytes_ = 0;
  std::vector<Level> state_{};
  std::optional<LogPoint> point_{};  ///< of the last checkpoint, unless a level has moved since
  bool appended_ = false;            ///< and not waited for yet
  std::int64_t next_due_ms_ = 0;     ///< of what waits after a round

  mutable std::mutex mutex_;
  std::condition_variable wake_;
  proto::DelayOffsetTable saved_{};  ///< what the file has
  DelayOffsets shown_{};             ///< what clients and slaves are told
  std::atomic<bool> stopping_{false};
  std::atomic<bool> arrived_{false};
  std::thread thread_{};
};

}  // namespace tenon::feature

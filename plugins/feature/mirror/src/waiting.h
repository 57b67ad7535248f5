// Waiting keeps the source's delayed and scheduled messages, and schedules them here after a move.
#pragma once

#include "local.h"
#include "recalls.h"
#include "source.h"
#include "state.h"

#include "tenon/record/delay_levels.h"

#include <algorithm>
#include <cstdint>

namespace tenon::mirror {

/// This topic has one queue of envelopes. An envelope's body is a record of the source, and its
/// properties hold that record's topic, due time and position in the source's log.
inline constexpr std::string_view kWaitingTopic = "TENON_MIRROR_WAITING";

/// Only the mirror's thread uses this class.
class Waiting {
 public:
  Waiting(State& state, Source& source, Local& local)
      : state_(state),
        source_(source),
        local_(local) {}

  /// The call reads the source's delay levels. This broker's apply if the source withholds them.
  Result<> read_levels();
  /// The call asks how far the source has delivered, which counts once those deliveries are copied.
  Result<> read_progress();
  void confirm_progress();
  /// The call waits until the deliveries that the source has reported are in its queues.
  Result<> await_dispatch();
  /// The copier calls this when the source has replaced a queue's messages from this offset on.
  void rewind(std::string_view topic, std::uint32_t queue_id, std::int64_t offset);
  /// The call asks where the source last deleted each topic, unless that is known.
  Result<> read_deletions();
  void forget_reports();  ///< The next round asks for the progress and the deletions again.
  /// The call drops finished envelopes. If retention deleted others, the source's are read again.
  Result<> trim();
  /// The call stores the needed envelopes in front of that position again, unless they take more than
  /// half of the log that they hold.
  Result<> carry(std::uint64_t below);
  bool has_expired() const noexcept;
  /// Each consumer group may have POP messages in flight at RocketMQ until the returned time.
  Result<std::map<std::string, std::int64_t>> pops_in_flight();
  /// The result has, by consumer group, the lowest offset that may be in flight in each queue.
  Result<std::map<std::string, Offsets>> oldest_pops();
  /// `visit` receives each message that still waits at the source.
  Result<> for_each_waiting(const std::function<void(const proto::MessageView&)>& visit);
  Recalls& recalls() noexcept { return recalls_; }  ///< This broker has accepted these recalls.

  /// The result is the status of the append, or TENON_UNCHANGED if the message is not needed.
  tenon_status keep(const proto::MessageView& message);
  std::int64_t end() const noexcept { return std::max(kept_end_, local_.end_of(kWaitingTopic, 0)); }
  bool has_release() const noexcept;
  /// The call schedules what was neither recalled nor delivered. The next resumes after a failure.
  Result<> release();
  /// The call restores a cursor from a record that keep() or release() stored after the last save.
  void replay(const proto::MessageView& record);

 private:
  struct Kept {
    const proto::MessageView& message;
    std::int64_t due_ms = 0;
    std::int64_t phys = kOffsetMax;  ///< The source's log has it here. Release 1.3.0 omits this.
    std::int64_t offset = -1;        ///< The envelope has this queue offset.
    const proto::MessageView* envelope = nullptr;
  };
  /// @param visit  returns whether to continue.
  Result<> for_each_kept(const std::function<Result<bool>(const Kept&)>& visit);
  bool is_finished(const Kept& kept) const;
  bool is_needed(const Kept& kept) const;
  Result<bool> was_delivered(std::string_view topic, const proto::MessageView& message) const;
  Result<> schedule(const proto::MessageView& message, std::int64_t due_ms, std::int64_t offset);

  State& state_;
  Source& source_;
  Local& local_;
  record::DelayLevels levels_{};
  std::string levels_of_{};  ///< This master has reported levels_.
  /// The checkpoint of the source's timer then says nothing about what it has delivered.
  bool timers_in_rocksdb_ = false;
  std::int64_t kept_end_ = 0;  ///< The envelopes end here, though the queue may not show it yet.
  /// This progress counts once the copies have all that the source had at reported_ns_.
  std::optional<Delivered> reported_{};
  std::uint64_t reported_ns_ = 0;
  std::uint64_t ask_ns_ = 0;  ///< A source that reports no progress is asked again at this time.
  Recalls recalls_{};
};

/// This implements tenon_feature.holds, on masters and replicas.
void hold_log(feature::Broker& broker, const tenon_queue_sink& out);

}  // namespace tenon::mirror

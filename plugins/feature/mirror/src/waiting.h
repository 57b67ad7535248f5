// Keeps the source's delayed and scheduled messages, and schedules them here when the source is left.
#pragma once

#include "local.h"
#include "recalls.h"
#include "source.h"
#include "state.h"

#include "tenon/record/delay_levels.h"

#include <algorithm>
#include <cstdint>

namespace tenon::mirror {

/// One queue. The body of each record is one of the source's, and properties have its topic, its due
/// time and its position there.
inline constexpr std::string_view kWaitingTopic = "TENON_MIRROR_WAITING";

/// Thread: the mirror's.
class Waiting {
 public:
  Waiting(State& state, Source& source, Local& local)
      : state_(state),
        source_(source),
        local_(local) {}

  /// Asks for the source's delay levels, and takes this broker's if it does not tell.
  Result<> learn_levels();
  /// Asks how far the source has delivered. That counts once those deliveries are copied.
  Result<> read_progress();
  void confirm_progress();
  /// Waits until what the source has counted as delivered is in its queues.
  Result<> await_dispatch();
  /// A queue of the source has other messages from this offset on.
  void rewind(std::string_view topic, std::uint32_t queue_id, std::int64_t offset);
  /// Asks where the present life of each topic begins, unless that is known.
  Result<> learn_lives();
  void ask_anew();  ///< for both, in the next round
  /// Lets go of the kept messages that wait no more. Has all read again if others have expired here.
  Result<> review();
  bool has_expired() const noexcept;
  /// Until when each consumer group may have POP messages in flight at RocketMQ.
  Result<std::map<std::string, std::int64_t>> pops_in_flight();
  /// Shows each message that still waits at the source.
  Result<> for_each_waiting(const std::function<void(const proto::MessageView&)>& visit);
  Recalls& recalls() noexcept { return recalls_; }  ///< those that this broker has taken

  /// @return the status of the append; TENON_UNCHANGED if the message is of no interest
  tenon_status keep(const proto::MessageView& message);
  std::int64_t end() const noexcept { return std::max(kept_end_, local_.end_of(kWaitingTopic, 0)); }
  bool has_release() const noexcept;
  /// Schedules those that were neither recalled nor delivered. After a failure it goes on where it was.
  Result<> release();
  /// Takes note of a record of keep() or release() that is newer than the state.
  void replay(const proto::MessageView& record);

 private:
  struct Kept {
    const proto::MessageView& message;
    std::int64_t due_ms = 0;
    std::int64_t phys = kOffsetMax;  ///< at the source; release 1.3.0 has not kept it
    std::int64_t offset = -1;        ///< of its envelope
  };
  /// @param visit  returns whether to go on
  Result<> for_each_kept(const std::function<Result<bool>(const Kept&)>& visit);
  bool is_spent(const Kept& kept) const;
  Result<bool> was_delivered(std::string_view topic, const proto::MessageView& message) const;
  Result<> schedule(const proto::MessageView& message, std::int64_t due_ms, std::int64_t offset);

  State& state_;
  Source& source_;
  Local& local_;
  record::DelayLevels levels_{};
  std::string levels_of_{};    ///< the master that was asked
  std::int64_t kept_end_ = 0;  ///< the queue may not show it yet
  std::optional<Delivered>
      told_{};  ///< counts when the copies have what the source had at told_ns_
  std::uint64_t told_ns_ = 0;
  std::uint64_t ask_ns_ = 0;  ///< a source that tells nothing is not asked before
  std::map<std::string, std::int64_t>
      popped_until_{};  ///< of the last kept check point, by consumer group
  Recalls recalls_{};
};

/// For tenon_feature.holds, on any node.
void hold_waiting(const feature::Log& log, const tenon_queue_sink& out);

}  // namespace tenon::mirror

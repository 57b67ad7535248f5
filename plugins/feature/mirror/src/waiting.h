// Keeps the source's delayed and scheduled messages, and schedules them here when the source is left.
#pragma once

#include "local.h"
#include "source.h"
#include "state.h"

#include "tenon/record/delay_levels.h"

#include <algorithm>
#include <cstdint>

namespace tenon::mirror {

/// One queue. The body of each record is one of the source's, and a property has its due time.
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
  /// @return the status of the append; TENON_UNCHANGED if the message is of no interest
  tenon_status keep(const proto::MessageView& message);
  std::int64_t end() const noexcept { return std::max(kept_end_, local_.end_of(kWaitingTopic, 0)); }
  bool has_release() const noexcept;
  /// Schedules those that were neither recalled nor delivered. After a failure it goes on where it was.
  Result<> release();
  /// Takes note of a record of keep() or release() that is newer than the state.
  void replay(const proto::MessageView& record);

 private:
  using Visit = std::function<Result<>(
      std::int64_t offset, const proto::MessageView& message, std::int64_t due_ms)>;
  Result<> for_each_kept(const Visit& visit);
  Result<bool> was_delivered(std::string_view topic, const proto::MessageView& message) const;
  Result<> schedule(const proto::MessageView& message, std::int64_t due_ms, std::int64_t offset);

  State& state_;
  Source& source_;
  Local& local_;
  record::DelayLevels levels_{};
  std::string levels_of_{};    ///< the master that was asked
  std::int64_t kept_end_ = 0;  ///< the queue may not show it yet
};

/// For tenon_feature.holds, on any node. @param from  where the last call has ended
void hold_waiting(feature::Broker& broker, std::int64_t& from, const tenon_queue_sink& out);

}  // namespace tenon::mirror

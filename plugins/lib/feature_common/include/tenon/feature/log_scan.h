// What the log says about deliveries of delayed and timed messages.
//
// A record that Tenon writes for an entry of the timer queue or of a delay level names that entry in
// its prepared offset, so one append both delivers and says so. RocketMQ's deliveries name nothing
// and are recognised by what they have in common with their entry.
#pragma once

#include "tenon/feature/log.h"
#include "tenon/proto/message.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>

namespace tenon::feature {

/// Positions without a point of the log (RocketMQ's) may be ahead of it. What they say about messages
/// that were due at most so long before the log's last record is looked up in the log.
inline constexpr std::int64_t kClaimMarginMs = 60'000;

/// Calls `visit` for each whole record from the one at `from` on. What cannot be read is logged and
/// passed over. May read much.
/// @param cancel  polled
void scan_log(const Log& log,
              std::uint64_t from,
              const std::atomic<bool>& cancel,
              const std::function<void(const proto::MessageView&)>& visit);

/// Goes on from the record at `from`, past the segments that ended before `store_ms`. It stops where it
/// sees the clock go back, but looks only at the first record of each segment. So it is only for
/// RocketMQ's positions, which name no point of the log.
std::uint64_t position_before(const Log& log, std::uint64_t from, std::int64_t store_ms);
/// Of the last record in front of `end`, 0 if there is none. Reads its segment.
std::int64_t last_store_ms(const Log& log, std::uint64_t end, const std::atomic<bool>& cancel);

/// A hash that an entry shares with its copies and its delivery, whoever wrote them.
std::uint64_t identity_of(const proto::MessageView& m) noexcept;
/// Whether the record has come out of a delay level, the timer or a transaction.
bool has_come_due(const proto::MessageView& m) noexcept;
/// The same, if it does not name its entry.
bool is_unmarked_delivery(const proto::MessageView& m) noexcept;

}  // namespace tenon::feature

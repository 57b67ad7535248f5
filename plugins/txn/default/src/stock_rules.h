// When an undecided transaction is asked about, as RocketMQ decides it (plug-in ABI §17, spec: broker
// §13.3, TransactionalMessageServiceImpl.check).
#pragma once

#include "tenon/abi/txn_check.h"

#include <cstdint>
#include <optional>

namespace tenon::txn_default {

/// RocketMQ's transactionCheckMax and fileReservedTime, unless its file says otherwise.
inline constexpr std::uint32_t kStockChecks = 15;
inline constexpr std::int64_t kStockReservedMs = 259'200'000;
inline constexpr std::int64_t kIntervalMaxMs = 3'600'000;

struct Settings {
  std::int64_t timeout_ms = 6'000;            ///< transactionTimeOut
  std::int64_t interval_ms = 60'000;          ///< transactionCheckInterval
  std::optional<std::uint32_t> max_checks{};  ///< transactionCheckMax
  std::optional<std::int64_t> reserved_ms{};  ///< fileReservedTime
  bool count_visits = false;                  ///< count as 4.9.8 does: also visits that do not ask
};

/// TENON_TXN_... for one half. Pure. Thread: any.
std::uint32_t decide(const Settings& s,
                     const tenon_txn_round& round,
                     const tenon_half& half) noexcept;

/// Puts a check-back off that would come too soon, because each stores a copy of the half message.
/// Without max_checks, the pause doubles after the 15th, up to 60 intervals or an hour.
/// @return `verdict`, or TENON_TXN_LATER. Pure. Thread: any.
std::uint32_t spaced(std::uint32_t verdict,
                     const Settings& s,
                     const tenon_txn_round& round,
                     const tenon_half& half) noexcept;

}  // namespace tenon::txn_default

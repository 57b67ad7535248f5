// The options of RocketMQ's schedule, for each transaction check that follows it.
#pragma once

#include "stock_rules.h"

#include "tenon/plugin.hpp"

#include <cstdint>

namespace tenon::txn_default {

inline constexpr tenon_config_key kTimeoutKey =
    plugin::key("timeout",
                TENON_TYPE_DURATION,
                "6s",
                "age of the first question unless the message says otherwise; transactionTimeOut");
inline constexpr tenon_config_key kIntervalKey =
    plugin::key("interval",
                TENON_TYPE_DURATION,
                "60s",
                "between two rounds, 1s to 1h; transactionCheckInterval");
inline constexpr tenon_config_key kMaxChecksKey = plugin::key(
    "max_checks",
    TENON_TYPE_INT,
    "",
    "check-backs after which a transaction is abandoned; unset: no limit; transactionCheckMax");
inline constexpr tenon_config_key kReservedKey =
    plugin::key("reserved",
                TENON_TYPE_DURATION,
                "",
                "age at which a transaction is abandoned; unset: no limit; fileReservedTime");
inline constexpr tenon_config_key kOnExhaustedKey = plugin::key(
    "on_exhausted",
    TENON_TYPE_STRING,
    "",
    "at a limit: topic (TRANS_CHECK_MAX_TIME_TOPIC, also if unset), rollback, keep (ask on), drop, "
    "or commit (needs transaction_commit_exhausted); set alone, it means 15 check-backs or 72h");

struct Options {
  Settings settings{};
  std::uint32_t choice = TENON_EXHAUSTED_TOPIC;
};

/// Reads the keys above. Throws plugin::Failure. Thread: control.
Options read_options(const plugin::Host& host);

}  // namespace tenon::txn_default

// Topics that RocketMQ itself uses: the same names in each broker, and outside of all namespaces.
#pragma once

#include <algorithm>
#include <array>
#include <string_view>

namespace tenon::proto {

/// Without those that are named after a cluster or a broker (spec: broker §4.1).
inline constexpr std::array<std::string_view, 9> kSystemTopics{"TBW102",
                                                               "SCHEDULE_TOPIC_XXXX",
                                                               "BenchmarkTest",
                                                               "RMQ_SYS_TRANS_HALF_TOPIC",
                                                               "RMQ_SYS_TRACE_TOPIC",
                                                               "RMQ_SYS_TRANS_OP_HALF_TOPIC",
                                                               "TRANS_CHECK_MAX_TIME_TOPIC",
                                                               "SELF_TEST_TOPIC",
                                                               "OFFSET_MOVED_EVENT"};

/// Holds delayed messages; one queue for each level.
inline constexpr std::string_view kScheduleTopic = "SCHEDULE_TOPIC_XXXX";
/// Holds scheduled messages; one queue.
inline constexpr std::string_view kTimerTopic = "rmq_sys_wheel_timer";
inline constexpr std::string_view kHalfTopic = "RMQ_SYS_TRANS_HALF_TOPIC";
inline constexpr std::string_view kRetryPrefix = "%RETRY%";
inline constexpr std::string_view kDlqPrefix = "%DLQ%";
/// Holds the waiting messages and dead letters that cannot enter their own topic.
inline constexpr std::string_view kUndeliverableTopic = "TENON_UNDELIVERABLE";
/// The offset of this consumer group stands behind the dead letters that are dealt with.
inline constexpr std::string_view kLettersGroup = "tenon_cli_dlq";
/// Names the dead letters behind that offset that are dealt with too.
inline constexpr std::string_view kLettersJournal = "TENON_DLQ_JOURNAL";

/// A retry or dead-letter topic.
constexpr bool holds_failed_messages(std::string_view name) noexcept {
  return name.starts_with(kRetryPrefix) || name.starts_with(kDlqPrefix);
}

/// The consumer group of a retry or dead-letter topic; empty for other topics.
constexpr std::string_view group_of_failed(std::string_view topic) noexcept {
  if (topic.starts_with(kDlqPrefix)) {
    return topic.substr(kDlqPrefix.size());
  }
  // That of POP goes on with a '+' and the topic.
  return topic.starts_with(kRetryPrefix)
             ? topic.substr(0, topic.find('+')).substr(kRetryPrefix.size())
             : std::string_view();
}

/// A consumer group of the brokers or of their tools.
constexpr bool is_system_group(std::string_view group) noexcept {
  return group.starts_with("tenon_cli_") || group.starts_with("tenon_bench_") ||
         group.starts_with("CID_RMQ_SYS_") || group.starts_with("CID_ONS") ||
         group == "TOOLS_CONSUMER" || group == "SCHEDULE_CONSUMER" ||
         group == "FILTERSRV_CONSUMER" || group == "SELF_TEST_C_GROUP";
}

/// One of kSystemTopics, or of the names that 5.x keeps for itself. Thread: any.
inline bool is_system_topic(std::string_view name) noexcept {
  return name.starts_with("rmq_sys_") ||
         std::find(kSystemTopics.begin(), kSystemTopics.end(), name) != kSystemTopics.end();
}

}  // namespace tenon::proto

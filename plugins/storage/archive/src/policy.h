// The attributes reserve.* and cleanup.policy: what they mean, and when they can be set.
#pragma once

#include "context.h"

#include "tenon/archive/catalog.h"

#include <map>
#include <span>
#include <string>
#include <string_view>

namespace tenon::archive {

void declare_attributes(const tenon_host_feature& broker);

/// Also the retention of a topic that only its size limits; catalogs know no size.
inline constexpr std::int64_t kRetentionMaxMs = 365'000 * kDayMs;

/// The broker's setting that is 1 while its tables may lack changes.
inline constexpr std::string_view kTablesDoubtful = "doubt.tables";

struct TopicSettings {
  Policy policy{};                ///< of the attributes that are in force
  std::uint32_t queue_count = 0;  ///< 0 without a policy
  bool lost = false;  ///< it lacks the policy that it was archived with, which nobody has removed
  std::uint64_t bytes_max = 0;  ///< in the archive; 0 = no limit
  std::string follows{};  ///< of retries and dead letters: the topic whose retention they have
};
std::uint32_t queue_count_of(std::string_view json);
/// By the topic's own attributes alone.
TopicSettings settings_of(std::string_view json);
/// Says how long RocketMQ would keep the topic by attributes that are not in force here; 0 without any.
std::int64_t ignored_retention_ms(std::string_view json);
/// As they apply. @param archived  the policy of its entry in the catalog, if it has one
TopicSettings settings_for(const Context& context,
                           std::string_view name,
                           std::string_view json,
                           const Policy& archived);
/// Whether the retention comes from a doubtful table that was accepted, and nobody has set it since.
bool is_unconfirmed(const Context& context, std::string_view name, std::string_view json);
/// The settings of the archived topics as a catalog has them, by name.
std::map<std::string, std::string, std::less<>> archived_rows(const Catalog& catalog);
/// Makes settings that may be outdated keep all that the archive was last told to keep.
void keep_at_least(TopicSettings& settings, const Policy& archived, std::string_view archived_row);
/// Release 1.2.0 has accepted such values.
void warn_of_empty_retentions(const Context& context);
/// How many of the oldest objects can go and still leave so many bytes; none with a limit of 0.
std::size_t objects_beyond(std::uint64_t bytes_max, const ArchivedTopic& entry);

/// Whether the topic's messages are to outlive the local log.
bool is_archived(const Context& context, const Policy& policy);
/// @return why this broker can archive no topic
Result<> check_can_archive(const Context& context);
Result<> check_change(const Context& context, const tenon_attribute_change& change);
/// Whether a request that names no retention would make a lost or outdated one look wanted.
bool confirms_lost_retention(const Context& context,
                             const tenon_attribute_change& topic,
                             std::span<const tenon_kv> changes,
                             const Policy& archived);
std::string_view compaction_key(std::string_view properties);
bool is_tombstone(const proto::MessageView& message);

}  // namespace tenon::archive

// Responses whose code does not tell the cause. Tenon's broker names it in a field. RocketMQ states
// it only in the remark. Callers branch on the kind, never on a text.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace tenon::proto {

struct Command;

enum class RemarkKind : std::uint8_t {
  kOther,
  kAccessDenied,        ///< by access control, with any response code; see denies()
  kNameServerNotReady,  ///< it has just started, and brokers may not have registered
  kNoTopicRoute,        ///< from a name server; the remark's first line ends with the topic
  kNoOffsetsToReset,    ///< the broker has not seen the consumer group
  kNoTagInFilter,
  kNoKeyIndex,
  kRecallDisabled,
  kRecallTooLate,
  kOverloaded,
  kAdminRightLacking,  ///< access control knows the request, and the account may not make it
  kNoRightsStore,      ///< RocketMQ 5 runs without a store for rights
  kNoConsumers,        ///< the consumer group has no members
  kRolledBack,         ///< a commit came after the rollback
  kStillLoading,       ///< the storage has not fetched the data in time, and goes on
  kNoHalfMessage,      ///< at the position that the request names
};

/// It is not called "cause", because released tools read that field of tenon.auth.acl everywhere.
inline constexpr std::string_view kCauseField = "errorCause";
/// Ends a remark of the kind kStillLoading.
inline constexpr std::string_view kStillLoadingText = "the data is still being loaded; try again";

/// By the field, or by the remark if the field is missing or has a later version's value.
RemarkKind cause_of(const Command& response) noexcept;
/// The value of kCauseField; empty for kOther.
std::string_view cause_name(RemarkKind kind) noexcept;
/// For callers that have only the remark.
RemarkKind remark_kind(std::string_view remark) noexcept;

/// Whether access control has rejected the request.
constexpr bool denies(RemarkKind kind) noexcept {
  return kind == RemarkKind::kAccessDenied || kind == RemarkKind::kAdminRightLacking;
}

/// What access control gives as its reason; nullopt for any other remark.
std::optional<std::string_view> denial_reason(std::string_view remark) noexcept;
/// Whether a client without credentials may succeed with some.
bool asks_for_credentials(std::string_view remark);
/// RocketMQ's remarks end with a link to its FAQ.
std::string_view without_faq_link(std::string_view remark) noexcept;

}  // namespace tenon::proto

// Responses whose code does not tell the cause. RocketMQ and released versions of Tenon state it only
// in the remark, so these texts are part of the protocol. Callers branch on the kind, never on a text.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace tenon::proto {

enum class RemarkKind : std::uint8_t {
  kOther,
  kAccessDenied,        ///< by access control, with any response code
  kNameServerNotReady,  ///< it has just started, and brokers may not have registered
  kNoTopicRoute,        ///< from a name server; the remark's first line ends with the topic
  kNoOffsetsToReset,    ///< the broker has not seen the consumer group
  kNoTagInFilter,
  kNoKeyIndex,
  kRecallDisabled,
  kRecallTooLate,
  kOverloaded,
};

RemarkKind remark_kind(std::string_view remark) noexcept;

/// What access control gives as its reason; nullopt for any other remark.
std::optional<std::string_view> denial_reason(std::string_view remark) noexcept;
/// Whether a client without credentials may succeed with some.
bool asks_for_credentials(std::string_view remark);
/// RocketMQ's remarks end with a link to its FAQ.
std::string_view without_faq_link(std::string_view remark) noexcept;

}  // namespace tenon::proto

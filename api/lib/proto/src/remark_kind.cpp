#include "tenon/proto/remark_kind.h"

#include "tenon/base/name_servers.h"
#include "tenon/base/text.h"
#include "tenon/proto/command.h"

#include <algorithm>
#include <string>
#include <utility>

namespace tenon::proto {
namespace {

struct RemarkPattern {
  std::string_view start;
  RemarkKind kind;
};

/// Only the start of a remark is the server's own: names, keys and filters of users come later.
constexpr RemarkPattern kRemarkPatterns[] = {
    {kNameServerNotReady, RemarkKind::kNameServerNotReady},
    {"No topic route", RemarkKind::kNoTopicRoute},
    {"THe consumer group", RemarkKind::kNoOffsetsToReset},  // sic
    {"subString split error", RemarkKind::kNoTagInFilter},
    {"recall failed, operation is forbidden", RemarkKind::kRecallDisabled},
    {"recall failed, timestamp invalid", RemarkKind::kRecallTooLate},
    {"no consumer for this group", RemarkKind::kNoConsumers},
    {"the transaction was rolled back", RemarkKind::kRolledBack},
    {"Find prepared transaction message failed", RemarkKind::kNoHalfMessage},
    {"there is no half message", RemarkKind::kNoHalfMessage},
    {"java.lang.IllegalStateException: The authorizationMetadataProvider is not configured",
     RemarkKind::kNoRightsStore},
    {"[OVERLOAD]", RemarkKind::kOverloaded},
    {"[REJECTREQUEST]", RemarkKind::kOverloaded},
    {"[TIMEOUT_CLEAN_QUEUE]", RemarkKind::kOverloaded},
    {"[PCBUSY_CLEAN_QUEUE]", RemarkKind::kOverloaded},
    {"[PC_SYNCHRONIZED]", RemarkKind::kOverloaded},
    {"create mapped file failed", RemarkKind::kOverloaded}};

/// These names are part of the protocol.
constexpr std::pair<RemarkKind, std::string_view> kCauseNames[] = {
    {RemarkKind::kAccessDenied, "access_denied"},
    {RemarkKind::kAdminRightLacking, "admin_right_lacking"},
    {RemarkKind::kNoConsumers, "no_consumers"},
    {RemarkKind::kNoHalfMessage, "no_half_message"},
    {RemarkKind::kNoKeyIndex, "no_key_index"},
    {RemarkKind::kNoOffsetsToReset, "no_offsets_to_reset"},
    {RemarkKind::kNoTagInFilter, "no_tag_in_filter"},
    {RemarkKind::kRecallDisabled, "recall_disabled"},
    {RemarkKind::kRecallTooLate, "recall_too_late"},
    {RemarkKind::kRolledBack, "rolled_back"},
    {RemarkKind::kStillLoading, "still_loading"}};

constexpr std::string_view kNoMessageForKey = "can not find message";
constexpr std::string_view kNoKeyIndex = ": this broker keeps no key index";

/// In lower case.
constexpr std::string_view kCredentialsDemands[] = {
    "no accesskey", "no access key", "unknown access key", "no acl config"};

}  // namespace

RemarkKind remark_kind(std::string_view remark) noexcept {
  for (const auto& [start, kind] : kRemarkPatterns) {
    if (remark.starts_with(start)) {
      return kind;
    }
  }
  if (remark.starts_with(kNoMessageForKey) && remark.find(kNoKeyIndex) != std::string_view::npos) {
    return RemarkKind::kNoKeyIndex;  // this remark does not repeat the key
  }
  if (const auto reason = denial_reason(remark)) {
    return reason->starts_with("Need admin permission") &&
                   !reason->ends_with("; the code is unknown")
               ? RemarkKind::kAdminRightLacking
               : RemarkKind::kAccessDenied;
  }
  const bool of_a_read =
      remark.starts_with("the storage cannot read: ") || remark.starts_with("queue ");
  return of_a_read && remark.ends_with(kStillLoadingText) ? RemarkKind::kStillLoading
                                                          : RemarkKind::kOther;
}

RemarkKind cause_of(const Command& response) noexcept {
  if (response.code == ResponseCode::kSuccess) {
    return RemarkKind::kOther;
  }
  const auto named = response.field(kCauseField);
  for (const auto& [kind, name] : kCauseNames) {
    if (named == name) {
      return kind;
    }
  }
  return remark_kind(response.remark);
}

std::string_view cause_name(RemarkKind kind) noexcept {
  for (const auto& [known, name] : kCauseNames) {
    if (known == kind) {
      return name;
    }
  }
  return {};
}

/// Java puts the class of an exception in front of its text, and the classes that wrap it before that.
std::optional<std::string_view> denial_reason(std::string_view remark) noexcept {
  for (;;) {
    const std::string_view name = remark.substr(0, remark.find(": "));
    remark.remove_prefix(std::min(name.size() + 2, remark.size()));
    if (name.find(' ') != std::string_view::npos) {
      return std::nullopt;
    }
    if (name.substr(name.rfind('.') + 1) == "AclException") {
      return without_faq_link(remark);
    }
    if (name.find('.') == std::string_view::npos) {
      return std::nullopt;
    }
  }
}

bool asks_for_credentials(std::string_view remark) {
  const std::string lower = ascii_lower(remark);
  return denial_reason(remark) ||
         std::ranges::any_of(kCredentialsDemands,
                             [&lower](std::string_view start) { return lower.starts_with(start); });
}

std::string_view without_faq_link(std::string_view remark) noexcept {
  return remark.substr(0, remark.find("\nSee http"));
}

}  // namespace tenon::proto

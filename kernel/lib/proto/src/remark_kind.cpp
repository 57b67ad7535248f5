#include "tenon/proto/remark_kind.h"

#include "tenon/base/name_servers.h"
#include "tenon/base/text.h"

#include <algorithm>
#include <string>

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
    {"[OVERLOAD]", RemarkKind::kOverloaded},
    {"[REJECTREQUEST]", RemarkKind::kOverloaded},
    {"[TIMEOUT_CLEAN_QUEUE]", RemarkKind::kOverloaded},
    {"[PCBUSY_CLEAN_QUEUE]", RemarkKind::kOverloaded},
    {"[PC_SYNCHRONIZED]", RemarkKind::kOverloaded},
    {"create mapped file failed", RemarkKind::kOverloaded}};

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
  return denial_reason(remark) ? RemarkKind::kAccessDenied : RemarkKind::kOther;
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

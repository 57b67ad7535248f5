#include "tenon/proto/remark_kind.h"

#include "tenon/base/name_servers.h"
#include "tenon/base/text.h"

#include <string>

namespace tenon::proto {
namespace {

struct RemarkPattern {
  enum Position : std::uint8_t { kStart, kEnd, kAnywhere };
  Position position;
  std::string_view text;
  RemarkKind kind;
};

/// The first match counts. A topic's name may contain any single word, but no space.
constexpr RemarkPattern kRemarkPatterns[] = {
    {RemarkPattern::kStart, kNameServerNotReady, RemarkKind::kNameServerNotReady},
    {RemarkPattern::kStart, "No topic route", RemarkKind::kNoTopicRoute},
    {RemarkPattern::kStart, "THe consumer group", RemarkKind::kNoOffsetsToReset},  // sic
    {RemarkPattern::kStart, "subString split error", RemarkKind::kNoTagInFilter},
    {RemarkPattern::kAnywhere, "AclException", RemarkKind::kAccessDenied},
    {RemarkPattern::kEnd, "operation is forbidden", RemarkKind::kRecallDisabled},
    {RemarkPattern::kEnd, "timestamp invalid", RemarkKind::kRecallTooLate},
    {RemarkPattern::kAnywhere, "no key index", RemarkKind::kNoKeyIndex},
    {RemarkPattern::kAnywhere, "flow control", RemarkKind::kOverloaded},
    {RemarkPattern::kAnywhere, "is busy", RemarkKind::kOverloaded}};

}  // namespace

RemarkKind remark_kind(std::string_view remark) noexcept {
  remark = without_faq_link(remark);
  for (const auto& [position, text, kind] : kRemarkPatterns) {
    if (position == RemarkPattern::kStart ? remark.starts_with(text)
        : position == RemarkPattern::kEnd ? remark.ends_with(text)
                                          : remark.find(text) != std::string_view::npos) {
      return kind;
    }
  }
  return RemarkKind::kOther;
}

std::optional<std::string_view> denial_reason(std::string_view remark) noexcept {
  constexpr std::string_view kException = "AclException: ";
  const std::size_t at = remark.find(kException);
  if (at == std::string_view::npos) {
    return std::nullopt;
  }
  return without_faq_link(remark.substr(at + kException.size()));
}

bool asks_for_credentials(std::string_view remark) {
  const std::string lower = ascii_lower(remark);
  return lower.find("accesskey") != std::string::npos ||
         lower.find("access key") != std::string::npos ||
         lower.find("aclexception") != std::string::npos;
}

std::string_view without_faq_link(std::string_view remark) noexcept {
  return remark.substr(0, remark.find("\nSee http"));
}

}  // namespace tenon::proto

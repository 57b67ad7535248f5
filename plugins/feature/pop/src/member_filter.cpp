#include "member_filter.h"

#include <utility>

namespace tenon::pop {
namespace {

constexpr std::string_view kByTags = "TAG";

/// Clients leave out the type of a tag expression, and the expression that matches all.
std::pair<std::string_view, std::string_view> spelled_out(std::string_view type,
                                                          std::string_view text) noexcept {
  type = type.empty() ? kByTags : type;
  return {type, type == kByTags && text.empty() ? "*" : text};
}

}  // namespace

bool MemberFilter::is(std::string_view type, std::string_view text) const noexcept {
  const auto [full_type, full_text] = spelled_out(type, text);
  return filter.type == full_type && filter.text == full_text;
}

MemberFilter make_member_filter(std::string_view group,
                                std::string_view type,
                                std::string_view text) {
  const auto [full_type, full_text] = spelled_out(type, text);
  MemberFilter made{.filter = {std::string(full_type), std::string(full_text), std::string(group)}};
  if (full_type == kByTags) {
    made.tags.emplace(full_text);
  }
  return made;
}

}  // namespace tenon::pop

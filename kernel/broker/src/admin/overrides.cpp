#include "admin/overrides.h"

#include "tenon/base/properties.h"
#include "tenon/base/text.h"

#include <fmt/format.h>

#include <utility>

namespace tenon::broker {
namespace {

constexpr std::string_view kConfiguredComment = "#configured/1 ";

}  // namespace

std::map<std::string, std::string> parse_properties(std::string_view text) {
  std::map<std::string, std::string> out;
  for (Property& property : parse_java_properties(text)) {
    out.insert_or_assign(std::move(property.name), std::move(property.value));
  }
  return out;
}

Overrides decode_overrides(std::string_view text) {
  Overrides out;
  for (const auto& [name, value] : parse_properties(text)) {
    out[name].value = value;
  }
  std::string comments;
  for (const std::string& line : split_list(text, "\r\n")) {
    if (line.starts_with(kConfiguredComment)) {
      comments += line.substr(kConfiguredComment.size()) + '\n';
    }
  }
  for (const auto& [name, value] : parse_properties(comments)) {
    if (const auto found = out.find(name); found != out.end()) {
      found->second.configured = value;
    }
  }
  return out;
}

std::string encode_overrides(const Overrides& overrides) {
  std::string text =
      "# Changed by updateBrokerConfig. Each line counts until that key is edited in the "
      "configuration.\n";
  for (const auto& [name, one] : overrides) {
    if (one.configured) {
      text += fmt::format("{}{}={}\n", kConfiguredComment, name, *one.configured);
    }
    text += fmt::format("{}={}\n", name, one.value);
  }
  return text;
}

}  // namespace tenon::broker

// Java's properties text, as administrators send it with new settings, and attributes of topics.
#include "admin/overrides.h"
#include "tables/attributes.h"

#include "tenon/base/check.h"
#include "tenon/proto/json.h"

#include <cstdint>
#include <string>

using namespace tenon;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  std::string again;
  const auto parsed = broker::parse_properties(text);
  const auto escape = [&again](std::string_view part) {
    for (const char c : part) {
      if (c == '\n') {
        again += "\\n";
      } else {
        again.push_back('\\');
        again.push_back(c);
      }
    }
  };
  bool plain =
      true;  // a protected blank at an edge or one of the letters t, n, r, f, u reads differently
  for (const auto& [name, value] : parsed) {
    TENON_CHECK(!name.empty(), "a setting without a name");
    plain = plain && (name + value).find_first_of("tnrfu \t\r\f\n") == std::string::npos;
    escape(name);
    again.push_back('=');
    escape(value);
    again.push_back('\n');
  }
  if (plain) {
    TENON_CHECK(broker::parse_properties(again) == parsed, "settings changed");
  }
  TENON_CHECK(broker::decode_overrides(text).size() == parsed.size(), "a comment became a setting");
  proto::TopicConfig topic;
  const auto changes = broker::parse_attribute_changes(text);
  broker::AttributeRules<proto::TopicConfig> rules;
  rules.add({.key = "cleanup.", .neutral = "DELETE", .guard = []() -> Result<> { return ok(); }});
  if (changes.has_value() && rules.apply(nullptr, changes.value(), topic).has_value()) {
    for (const auto& [name, json] : topic.extra) {
      TENON_CHECK(proto::JsonDocument::parse(json).has_value(), "{} is no JSON", name);
    }
  }
  return 0;
}

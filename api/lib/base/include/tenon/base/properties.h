// The text format of java.util.Properties, in which RocketMQ keeps and sends its settings.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tenon {

struct Property {
  std::string name{};
  std::string value{};
  std::uint32_t line = 0;   ///< of its beginning, from 1
  bool bad_escape = false;  ///< a Unicode escape lacks its four digits; Java rejects that
  std::string written{};    ///< the value with its escapes
};

/// Reads as Properties.load() does: comments with # or !; the name ends at =, : or a blank; escapes;
/// a backslash continues a line. Unlike there, blanks around a name or a value are dropped, and so
/// is a line without a name. In the order of the text, repeated names included. An escape
/// becomes UTF-8, and other bytes stay as they are. Thread: any.
std::vector<Property> parse_java_properties(std::string_view text);

/// In UTF-8, the value that Java reads from a file, whose bytes it takes for ISO 8859-1.
std::string latin1_value(const Property& property);

}  // namespace tenon

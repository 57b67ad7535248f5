// The file of the settings that administrators have changed while the broker ran. It has Java's
// properties, each after a comment with the value that the configuration had at that moment:
//
//   #configured/1 fileReservedTime=72
//   fileReservedTime=1
//
// A configuration with another value has been edited since. The 1 is the version of that comment.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::broker {

struct Override {
  std::string value{};
  std::optional<std::string> configured{};  ///< absent in a file of release 1.5.0
  friend bool operator==(const Override&, const Override&) = default;
};
using Overrides = std::map<std::string, Override>;  ///< by RocketMQ's names

/// The last value of each name in Java's properties text. Thread: any, as for the next two.
std::map<std::string, std::string> parse_properties(std::string_view text);

Overrides decode_overrides(std::string_view text);
std::string encode_overrides(const Overrides& overrides);

}  // namespace tenon::broker

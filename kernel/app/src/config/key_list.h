// A described configuration as a flat list, to look keys up by path and to compare two of them.
#pragma once

#include "tenon/config/visitor.h"

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::app {

enum class KeyType : std::uint8_t { kFlag, kInteger, kText, kList, kOther };

struct Key {
  KeyType type = KeyType::kOther;
  std::string value{};  ///< flags, integers and texts as in Java's properties
  config::KeyInfo info{};
};

/// A slot that names a plug-in.
struct UsedSlot {
  std::string path{};  ///< "storage", "filter.1"
  config::Slot slot{};
  std::string_view interface{};
};

struct KeyList {
  std::map<std::string, Key, std::less<>>
      keys{};  ///< by "broker.port", "filter.1.options.text_max"
  std::vector<UsedSlot> slots{};
  std::set<std::string, std::less<>> tables{};  ///< the names at the top of a file
};

KeyList list_described(const std::function<void(config::Visitor&)>& describe);

/// Of a struct that a `describe(Visitor&, Program&)` in its namespace describes.
template <class Program>
KeyList list_keys(Program program) {
  return list_described([&program](config::Visitor& v) { describe(v, program); });
}

}  // namespace tenon::app

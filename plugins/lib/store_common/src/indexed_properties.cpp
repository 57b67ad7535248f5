#include "tenon/store/indexed_properties.h"

#include <cstring>

namespace tenon::store {
namespace {

/// The length of `prefix` is a constant, so that no function is called.
template <std::size_t kSize>
bool take_value(std::string_view item, const char (&prefix)[kSize], std::string_view& value) {
  const bool found = item.size() >= kSize && std::memcmp(item.data(), prefix, kSize - 1) == 0;
  if (found) {
    value = item.substr(kSize - 1);
  }
  return found;
}

}  // namespace

IndexedProperties::IndexedProperties(std::string_view text) noexcept {
  std::string_view ignored;
  while (!text.empty()) {
    const std::string_view item = text.substr(0, text.find(proto::kPropertySeparator));
    switch (text.front()) {
      case 'T':
        take_value(item, "TAGS\x01", tags);
        break;
      case 'K':
        take_value(item, "KEYS\x01", keys);
        break;
      case 'U':
        take_value(item, "UNIQ_KEY\x01", uniq_key);
        break;
      case 'I':
        names_lmqs = names_lmqs || take_value(item, "INNER_MULTI_", ignored);
        break;
      default:
        break;
    }
    text.remove_prefix(std::min(item.size() + 1, text.size()));
  }
}

}  // namespace tenon::store

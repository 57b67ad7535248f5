// The properties of a message that consume queues and the key index are made from.
#pragma once

#include "tenon/proto/properties.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string_view>
#include <utility>

namespace tenon::store {

/// As proto::find_property() gives each, found in one pass; empty if absent.
struct IndexedProperties {
  std::string_view tags{};
  std::string_view keys{};
  std::string_view uniq_key{};
  bool names_lmqs = false;  ///< it may have names of LMQs or offsets in them

  explicit IndexedProperties(std::string_view text) noexcept;

  std::int32_t tags_code() const noexcept { return tags.empty() ? 0 : proto::java_hash(tags); }

  /// Calls use(key) for UNIQ_KEY, then for the words of KEYS. RocketMQ indexes no more than these.
  template <class Use>
  void for_each_key(Use&& use) const {
    if (!uniq_key.empty()) {
      use(uniq_key);
    }
    for (std::string_view rest = keys; !rest.empty();) {
      const std::string_view word = rest.substr(0, rest.find(' '));
      if (!word.empty()) {
        use(word);
      }
      rest.remove_prefix(std::min(word.size() + 1, rest.size()));
    }
  }
};

/// An id of RocketMQ's clients without its counter, which is the same for all that a producer makes in
/// a millisecond. A shorter id is its own stem.
inline std::string_view id_stem(std::string_view id) noexcept {
  constexpr std::size_t kIdMinChars = 32;
  constexpr std::size_t kCounterChars = 4;
  return id.size() < kIdMinChars ? id : id.substr(0, id.size() - kCounterChars);
}

/// What the key index has for the ids of a packed batch: a stem for each run of them that shares it.
class IdStems {
 public:
  /// Empty if the message before has the same.
  std::string_view next(std::string_view id) noexcept {
    const std::string_view stem = id_stem(id);
    return std::exchange(last_, stem) == stem ? std::string_view() : stem;
  }

 private:
  std::string_view last_{};
};

/// The hashes of "topic#key" under which the key index has the keys of one topic.
class KeyHasher {
 public:
  explicit KeyHasher(std::string_view topic) noexcept
      : prefix_(proto::java_hash_after(proto::java_hash(topic), "#")) {}

  /// The absolute value of Java's hash; the smallest int becomes 0.
  std::int32_t operator()(std::string_view key) const noexcept {
    const std::int32_t hash = proto::java_hash_after(prefix_, key);
    return hash == std::numeric_limits<std::int32_t>::min() ? 0 : std::max(hash, -hash);
  }

 private:
  std::int32_t prefix_;
};

}  // namespace tenon::store

// Turns a properties file of RocketMQ into the tree that the equivalent TOML file has.
#pragma once

#include "config/key_list.h"

#include "tenon/base/config_node.h"
#include "tenon/base/properties.h"
#include "tenon/config/problems.h"

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::app {

/// Our key for one of RocketMQ's.
struct KeyMapping {
  enum class As : std::uint8_t {
    kText,
    kFlag,
    kInteger,
    kSeconds,   ///< ours is in milliseconds
    kDuration,  ///< milliseconds; ours needs a unit
    kSize,      ///< bytes; ours needs a unit
    kDerived,   ///< not copied: RocketmqRules::derive sets it
  };
  std::string name{};
  std::string path{};
  As as = As::kText;
};

class RocketmqFile;

/// What a server knows about RocketMQ's keys beyond the names in its description.
struct RocketmqRules {
  std::vector<KeyMapping> mappings{};  ///< the later of two for one path wins
  std::function<void(RocketmqFile&)> derive{};
  std::function<void(RocketmqFile&)> finish{};  ///< if set, runs after all keys are copied
  /// If set, runs before derive, and also for the JVM's options in the environment.
  std::function<void(RocketmqFile&)> jvm_options{};
};

/// Those of the rules and of TLS, then those of the description for other pairs of name and path.
std::vector<KeyMapping> all_mappings(const KeyList& keys, const RocketmqRules& rules);

struct ConfigTree {
  ConfigNode root{};
  std::vector<std::string> notes{};    ///< what does not stop the start, but should be known
  std::vector<std::string> presets{};  ///< the keys that have a preset's value, as "broker.name"
};

/// The properties, and the tree that is made of them. A getter gives nothing for a key that is
/// absent or empty, as in Java, and for a wrong value, which it adds to the problems. Thread: one.
class RocketmqFile {
 public:
  using Value = decltype(ConfigNode::value);

  static ConfigTree convert(std::string_view text,
                            const std::string& file_name,
                            const KeyList& keys,
                            const RocketmqRules& rules,
                            config::Problems& problems);

  /// With ${name} replaced by another key of the file, user.home, or a variable of the environment.
  std::optional<std::string> text(std::string_view name);
  std::optional<bool> flag(std::string_view name);
  std::optional<std::int64_t> integer(std::string_view name);
  /// One of the words, whatever its letter case in the file.
  std::optional<std::string> word(std::string_view name,
                                  std::initializer_list<std::string_view> words);

  /// Sets our key, with the position of RocketMQ's.
  void set(std::string_view name, std::string_view path, Value value);
  /// From now on RocketMQ's key `name` has this value, and the position of the key `source`.
  void rewrite(std::string_view name, std::string value, std::string_view source);
  /// No key whose path begins so is copied.
  void exclude(std::string prefix) { excluded_.push_back(std::move(prefix)); }
  /// Stops the start with the key's name, followed by the reason.
  void refuse(std::string_view name, std::string_view reason);
  /// Refuses configBlackList if it adds to what administrators cannot change.
  void refuse_black_list(std::initializer_list<std::string_view> protected_anyway);
  void note(std::string line) { tree_.notes.push_back(std::move(line)); }
  const std::string& file_name() const { return file_name_; }
  const ConfigNode& root() const { return tree_.root; }

 private:
  RocketmqFile(std::string file_name, const KeyList& keys, config::Problems& problems);

  void add_properties(std::string_view content, const std::string& source);
  ConfigNode position(std::string_view name) const;
  Result<std::string> substitute(std::string_view value, int& budget);
  Result<std::string> expand(const Property& property, int& budget);
  Result<std::string> variable(const std::string& name, int& budget);
  void derive_tls();
  void derive_tls_client(bool enforcing);
  void copy(const KeyMapping& mapping);
  std::int64_t capped(const KeyMapping& mapping, std::int64_t value);
  void copy_own_keys();
  void report_unused();

  struct Entry {
    Property property{};
    std::string file{};
    bool used = false;
  };
  const std::string file_name_;
  const KeyList& keys_;
  config::Problems& problems_;
  std::map<std::string, Entry, std::less<>> entries_;
  std::set<std::string, std::less<>> known_;  ///< names that were asked for
  std::set<std::string, std::less<>> refused_;
  std::vector<std::string> excluded_;
  ConfigTree tree_;
};

}  // namespace tenon::app

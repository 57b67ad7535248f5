// Settings that administrators read and change while the broker runs (spec: broker §2.7). What was
// changed is kept in <store_root>/config/broker.properties and wins over the configuration file at
// the next start; removing a line there goes back to the file.
#pragma once

#include "tenon/base/clock.h"
#include "tenon/base/result.h"
#include "tenon/broker/config.h"
#include "tenon/proto/bodies.h"

#include <filesystem>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// Thread: any.
class LiveConfig {
 public:
  LiveConfig(BrokerConfig& config, const Clock& clock);

  /// Applies what was changed in earlier runs. Thread: start, before anybody else reads the
  /// settings. @return kIo, kCorrupt; a line that cannot be applied is logged only
  Result<> load();

  struct Update {
    bool blacklisted = false;                   ///< nothing was changed
    bool permission_changed = false;            ///< of the broker: name servers must hear of it
    std::vector<std::string> without_effect{};  ///< names that tune only a Java broker
  };
  /// Applies all settings or none. Blocks on the disk.
  /// @param properties  `name=value` lines with RocketMQ's names
  /// @return kInvalid with each name that is rejected and why; kLimit; kIo
  Result<Update> update(std::string_view properties);

  /// See Broker::change_setting(). Nothing is stored.
  Result<> change_configured(const std::string& name, const std::string& value);

  /// Adds a setting of another component. Before load().
  void add(std::string name,
           std::function<std::string()> get,
           std::function<bool(std::string_view)> set);

  struct Key {
    std::function<std::string()> get{};
    std::function<bool(std::string_view)> set{};  ///< empty: only at start
    /// Whether set() would take the value; empty: only set() can tell.
    std::function<bool(std::string_view)> fits{};
    std::string rule{};  ///< said of a value that is rejected
    bool stored = true;  ///< false: a change ends with the process
    /// Why the value cannot change at present. Empty, or no function: it can.
    std::function<std::string()> obstacle{};
    bool reloaded = stored;  ///< whether a reload of the configuration file changes it
  };
  void add(std::string name, Key key) { keys_.insert_or_assign(std::move(name), std::move(key)); }

  /// Every setting as `name=value` lines.
  std::string text() const;
  proto::DataVersion version() const;

 private:
  class LiveKeys;
  template <class T>
  void add_number(std::string name, Live<T>& member, std::int64_t min, std::int64_t max);
  void add_flag(std::string name, Live<bool>& member);
  void add_flag(std::string name, Live<config::OptionalFlag>& member);
  void add_fixed(std::string name, std::function<std::string()> get);
  void add_unsupported(std::string name, const std::string& value, std::string_view feature);
  /// @return why the setting is rejected; empty if it is not
  std::string objection(const std::string& name, const std::string& value) const;
  Result<> apply_locked(const std::map<std::string, std::string>& wanted);
  void add_fixed_keys();

  BrokerConfig& config_;
  const Clock& clock_;
  std::filesystem::path file_;
  std::map<std::string, Key, std::less<>> keys_{};
  mutable std::mutex mutex_{};  ///< changed_, version_
  std::map<std::string, std::string> changed_{};
  proto::DataVersion version_{};
};

/// The last value of each name in Java's properties text. Thread: any.
std::map<std::string, std::string> parse_properties(std::string_view text);

}  // namespace tenon::broker

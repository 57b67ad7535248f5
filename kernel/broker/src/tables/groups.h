// Consumer group settings: table and file subscriptionGroup.json (spec: broker §4.4).
#pragma once

#include "tables/attributes.h"
#include "tables/table_file.h"
#include "tables/table_mark.h"
#include "tables/table_versions.h"
#include "util/hashing.h"
#include "util/published.h"
#include "util/shared_map.h"

#include "tenon/base/clock.h"
#include "tenon/base/result.h"
#include "tenon/broker/config.h"
#include "tenon/proto/bodies.h"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

using GroupPtr = std::shared_ptr<const proto::SubscriptionGroupConfig>;
using GroupMap = SharedMap<proto::SubscriptionGroupConfig>;

inline proto::SubscriptionGroupConfig config_of(proto::SubscriptionGroupConfig group) {
  return group;
}

/// Thread: any. Functions that say "persists" block on the disk.
class Groups {
 public:
  Groups(const BrokerConfig& config, const Clock& clock);

  AttributeRules<proto::SubscriptionGroupConfig>& attribute_rules() noexcept {
    return attribute_rules_;
  }
  Result<> load();  ///< Thread: start
  TableOrigin origin() const noexcept { return file_.origin(); }
  /// Whether it may lack changes. It is true before such a table is published, and until a sound one is.
  bool doubtful() const noexcept { return doubtful_.load(); }
  TableSnapshot<proto::SubscriptionGroupConfig> snapshot() const;
  TableVersions versions() const { return snapshot().versions; }
  const Published<GroupMap>& published() const noexcept { return published_; }

  GroupPtr find(std::string_view name) const;
  /// As find(); creates the default entry where that is allowed (does not persist, but calls the
  /// change listener). @return null: answer 26
  GroupPtr find_or_create(std::string_view name);
  /// @return why a group of that name cannot be added: its name, or the number of groups
  Result<> check_new(std::string_view name) const;
  /// Replaces or adds all of them or none; their attributes are changes. Persists.
  /// @return kInvalid, kLimit, or why the file could not be written
  Result<> update(std::vector<proto::SubscriptionGroupConfig> configs);
  Result<> update(proto::SubscriptionGroupConfig config) {
    return update(std::vector{std::move(config)});
  }
  /// Fails as update() would, and changes nothing.
  Result<> check(std::vector<proto::SubscriptionGroupConfig> configs);
  /// @param changes  "+a=1,-b". Persists. @return as update(); kNotFound
  Result<> change_attributes(std::string_view name, std::string_view changes);
  Result<bool> remove(std::string_view name);  ///< persists; false = was unknown
  /// Makes all changes durable; the cost does not grow with the table (see TableFile).
  Result<> persist();
  /// The same, and subscriptionGroup.json itself has them. For shutdown.
  Result<> flush();
  proto::SubscriptionGroupTable table() const;

  /// Called after an automatic creation, outside of all locks. Set before serving.
  void on_change(std::function<void()> listener) { listener_ = std::move(listener); }

  // For replication.
  /// Called for each creation or update on this broker, under the table's lock and before anybody
  /// can see it. Set before serving.
  void on_put(std::function<void(const proto::SubscriptionGroupConfig&)> listener) {
    on_put_ = std::move(listener);
  }
  Result<> adopt(
      proto::SubscriptionGroupConfig config);  ///< a master's entry; persists, without on_put
  /// A master's whole table and version, over the built-in entries; persists, without on_put.
  Result<> replace(proto::SubscriptionGroupTable table);
  /// A master's changes; `changed` has the new versions. Persists, without on_put.
  Result<> follow(const proto::SubscriptionGroupTable& gone, proto::SubscriptionGroupTable changed);
  /// Persists if the table changes, without on_put.
  Result<> revise(const Revision<proto::SubscriptionGroupTable>& revision);
  proto::SubscriptionGroupTable stored() const;  ///< table() with the members of its versions
  proto::DataVersion version() const;

 private:
  void add_builtin();
  void replace_locked(proto::SubscriptionGroupTable table);
  proto::SubscriptionGroupTable copy(bool with_versions) const;
  /// Completes the configs. @return the table's lock, under which they are right
  Result<std::unique_lock<std::mutex>> prepare(
      std::vector<proto::SubscriptionGroupConfig>& configs);
  /// Changes the table only.
  GroupPtr put_locked(proto::SubscriptionGroupConfig config);
  /// A whole change that begins on this broker.
  GroupPtr change_own_locked(proto::SubscriptionGroupConfig config, ChangeBy by);
  /// Counts a change, shows it and records it.
  void commit_locked(char kind, const proto::SubscriptionGroupConfig& config);
  Result<> check_new_locked(std::string_view name, std::size_t added) const;
  std::string text() const;

  const BrokerConfig& config_;
  const Clock& clock_;
  TableFile file_;
  TableMark mark_;
  std::atomic<bool> doubtful_{false};
  AttributeRules<proto::SubscriptionGroupConfig> attribute_rules_{};
  mutable std::mutex mutex_;
  GroupMap groups_{};
  proto::DataVersion version_{};
  TableVersions versions_{};
  std::map<std::string, std::string> extra_{};
  Published<GroupMap> published_;
  std::function<void()> listener_{};
  std::function<void(const proto::SubscriptionGroupConfig&)> on_put_{};
};

}  // namespace tenon::broker

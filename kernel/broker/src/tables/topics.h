// The topics of this broker: table, file topics.json, automatic creation (spec: broker §4, §5.2).
#pragma once

#include "tables/settings_table.h"
#include "util/hashing.h"

#include "tenon/abi/plugin.h"
#include "tenon/proto/topics.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

using proto::kDlqPrefix;
using proto::kRetryPrefix;
using proto::kScheduleTopic;
inline constexpr std::string_view kDefaultTopic = "TBW102";
inline constexpr std::string_view kOffsetMovedTopic = "OFFSET_MOVED_EVENT";
/// A member of a topic whose guarded attributes come from a doubtful table, until one is set again.
inline constexpr const char* kUnconfirmed = "tenonUnconfirmed";

/// A topic as requests see it: an immutable configuration and the storage handles of its queues.
/// Handles are opened on first use and belong to this object; a changed topic is a new object.
class Topic {
 public:
  explicit Topic(proto::TopicConfig config, std::uint32_t triggers = 0);
  const proto::TopicConfig& config() const noexcept { return config_; }
  const std::string& name() const noexcept { return config_.name; }
  /// Queues that may be addressed: max(read, write).
  std::uint32_t queue_count() const noexcept { return queue_count_; }
  bool readable() const noexcept { return (config_.perm & proto::kPermRead) != 0; }
  bool writable() const noexcept { return (config_.perm & proto::kPermWrite) != 0; }
  bool multi_tag() const noexcept { return multi_tag_; }
  /// Whether a batch is stored as one record.
  bool keeps_batches() const noexcept { return keeps_batches_; }
  /// Whether that record is a packed batch.
  bool packs_batches() const noexcept { return packs_batches_; }
  /// The features that its attributes bring every send to, as a FeatureSet.
  std::uint32_t triggers() const noexcept { return triggers_; }

  /// 0 = not opened yet. Thread: any.
  tenon_queue handle(std::uint32_t queue_id) const noexcept {
    return handles_[queue_id].load(std::memory_order_acquire);
  }
  void set_handle(std::uint32_t queue_id, tenon_queue handle) const noexcept {
    handles_[queue_id].store(handle, std::memory_order_release);
  }

 private:
  proto::TopicConfig config_;
  std::uint32_t queue_count_;
  std::uint32_t triggers_;
  bool multi_tag_;
  bool keeps_batches_;
  bool packs_batches_;
  std::unique_ptr<std::atomic<tenon_queue>[]> handles_;
};
using TopicPtr = std::shared_ptr<const Topic>;
using TopicMap = SharedMap<Topic>;

inline const proto::TopicConfig& config_of(const Topic& topic) noexcept {
  return topic.config();
}

/// Thread: any. Functions that say "persists" block on the disk.
class Topics final : public SettingsTable<Topic, proto::TopicConfig, proto::TopicTable> {
 public:
  Topics(const BrokerConfig& config, const Clock& clock);

  /// A feature's own topic: a system topic that producers cannot send to. Before load().
  /// @param queue_count  0 = it is not in the table from the start
  void reserve(const std::string& name, std::int32_t queue_count);
  std::vector<std::string> reserved() const;

  /// Automatic creation on a send (spec §5.2); persists. @return null if it may not be created,
  /// a limit is reached or the disk fails
  TopicPtr create_for_send(std::string_view topic,
                           std::string_view default_topic,
                           std::int32_t wanted_queues,
                           std::int32_t sys_flag);
  enum class Publish : std::uint8_t { kAtOnce, kOnceDurable };
  /// Adds a topic of the broker's own if there is none of that name, also beyond the limits, but then
  /// with one queue. Does not persist: see persist().
  TopicPtr add_if_absent(proto::TopicConfig config, Publish publish = Publish::kAtOnce);
  struct Update {
    proto::TopicConfig config{};
    AttributeChanges attributes{};
  };
  /// Replaces or adds all of them or none; persists. A topic keeps the further members of its entry, except
  /// those that the update gives as null.
  /// @return kInvalid, kLimit, or why the file could not be written
  Result<> update(std::vector<Update> updates);
  Result<> update(proto::TopicConfig config) {
    return update(std::vector<Update>{{std::move(config), {}}});
  }
  /// Does not persist. @return null, and changes nothing, if the table no longer has `old`
  TopicPtr set_read_queues(const Topic& old, std::int32_t count);
  /// Fails as update() would, and changes nothing.
  Result<> check(std::vector<Update> updates);
  /// The broker's permission, which limits that of all topics, is another one: name servers must
  /// take all of them anew.
  void permission_changed();
  /// Sets `order` of the topics of the table, and clears it for those that have left the table. Does
  /// not persist.
  void set_order_topics(const proto::KvTable& table);

  bool is_system(std::string_view name) const;  ///< may not be created or deleted by tools
  std::set<std::string> system_topics() const { return system_; }
  bool not_sendable(std::string_view name) const noexcept;

  /// table() for name servers: only the queues that are served, no attributes.
  proto::TopicTable routes() const;
  /// The topics added or changed since the last call; nullopt if all are to be registered again.
  std::optional<proto::TopicTable> take_changed();

  /// Called with the name of each topic that is created on this broker, under the table's lock and
  /// before anybody can see it. Set before serving.
  void on_create(std::function<void(std::string_view)> listener) {
    on_create_ = std::move(listener);
  }

  /// Called under the table's lock with the name of each topic that keeps batches: of those that are
  /// there, and of later ones before anybody can see them.
  void watch_batch_topics(std::function<void(std::string_view)> listener);

  // For replication.
  using NeedsListener = std::function<std::shared_ptr<const void>(std::set<std::string> keys)>;
  /// Called outside of all locks before an update puts guarded attributes in force. Its result is
  /// kept until the update has ended. Set before serving.
  void on_needs(NeedsListener listener) { on_needs_ = std::move(listener); }

 private:
  void add_builtin() override;
  void warn_of_excess() const override;
  void log_removal(std::string_view name) const override;
  TopicPtr put_locked(proto::TopicConfig config) override;
  void erase_locked(std::string_view name) override;
  void clear_locked() override;
  /// @return the keys of the guarded attributes that the updates would put in force
  Result<std::set<std::string>> ask_guards(const std::vector<Update>& updates) const;
  /// Completes the configs. @return the table's lock, under which they are right
  Result<std::unique_lock<std::mutex>> prepare(std::vector<Update>& updates);
  TopicPtr put_own_locked(proto::TopicConfig config, ChangeBy by);
  Result<> check_room_locked(std::size_t topics, std::int64_t queues) const;
  std::optional<proto::TopicConfig> config_for_send_locked(std::string_view topic,
                                                           std::string_view default_topic,
                                                           std::int32_t wanted_queues) const;

  // mutex_ guards the next three.
  std::int64_t queues_ = 0;                         ///< of all topics
  std::optional<std::set<std::string>> changed_{};  ///< for take_changed(); nullopt: all
  std::set<std::string, std::less<>> order_topics_{};
  std::set<std::string> system_{};
  std::vector<std::pair<std::string, std::int32_t>> reserved_{};
  std::function<void(std::string_view)> on_create_{};
  std::function<void(std::string_view)> on_batch_topic_{};
  NeedsListener on_needs_{};
};

}  // namespace tenon::broker

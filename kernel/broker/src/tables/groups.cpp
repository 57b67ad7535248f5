#include "tables/groups.h"

#include "tables/attributes.h"
#include "tables/limits.h"
#include "tables/table_load.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"

#include <array>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::array<std::string_view, 7> kPredefined{"TOOLS_CONSUMER",
                                                      "FILTERSRV_CONSUMER",
                                                      "SELF_TEST_C_GROUP",
                                                      "CID_ONS-HTTP-PROXY",
                                                      "CID_ONSAPI_PULL",
                                                      "CID_ONSAPI_PERMISSION",
                                                      "CID_ONSAPI_OWNER"};

Result<> check_group_settings(const proto::SubscriptionGroupConfig& g) {
  if (g.retry_queue_count > limit::kQueuesPerTopic) {
    return Error{Errc::kLimit,
                 fmt::format("retryQueueNums of group {} is {}, the limit is {}",
                             excerpt(g.name),
                             g.retry_queue_count,
                             limit::kQueuesPerTopic)};
  }
  std::size_t bytes = 0;
  for (const auto& [key, value] : g.extra) {
    bytes += key.size() + value.size();
  }
  TENON_TRY(check_count("further settings of a group", g.extra.size(), limit::kGroupExtraSettings));
  return check_count("bytes in the further settings of a group", bytes, limit::kAttributeBytes);
}

}  // namespace

Groups::Groups(const BrokerConfig& config, const Clock& clock)
    : config_(config),
      clock_(clock),
      file_(config.store_root / "config" / "subscriptionGroup.json",
            "subscriptionGroupTable",
            IfEmpty::kRefuse,
            clock),
      mark_(config.store_root / "groups.mark") {
  version_.timestamp = clock.wall_ms();
}

void Groups::add_builtin() {
  for (const std::string_view name : kPredefined) {
    proto::SubscriptionGroupConfig g;
    g.name = name;
    put_locked(std::move(g));
  }
}

Result<> Groups::load() {
  const std::scoped_lock lock(mutex_);
  proto::SubscriptionGroupTable table{.version = version_};
  TENON_TRY(load_table(file_,
                       proto::decode_subscription_group_table,
                       &proto::SubscriptionGroupTable::groups,
                       table,
                       versions_,
                       mark_.read(),
                       clock_.wall_ms()));
  doubtful_ = versions_.gap().has_value();
  add_builtin();
  for (auto& [name, group] : table.groups) {
    if (auto legal = check_group_name(name); legal.has_error()) {
      log_warn(
          "broker",
          "a stored group is beyond a limit; it is served and can be deleted file={} reason=\"{}\"",
          file_.path().string(),
          legal.error().detail);
    }
    put_locked(std::move(group));
  }
  if (groups_.size() > config_.limits.groups_max) {
    log_warn("broker",
             "the stored groups are beyond limits.groups_max = {}; all are served, but no more can "
             "be created file={} groups={}",
             config_.limits.groups_max,
             file_.path().string(),
             groups_.size());
  }
  version_ = table.version;
  extra_ = std::move(table.extra);
  published_.publish(std::make_shared<const GroupMap>(groups_));
  return ok();
}

GroupPtr Groups::put_locked(proto::SubscriptionGroupConfig config) {
  auto group = std::make_shared<const proto::SubscriptionGroupConfig>(std::move(config));
  groups_.set(group->name, group);
  return group;
}

void Groups::commit_locked(char kind, const proto::SubscriptionGroupConfig& config) {
  versions_.count(version_, clock_.wall_ms());
  proto::SubscriptionGroupTable change{.version = version_};
  change.groups.emplace(config.name, config);
  versions_.write_one(config.name, change.extra);
  file_.record(kind + proto::encode(change));
  published_.publish(std::make_shared<const GroupMap>(groups_));
}

GroupPtr Groups::change_own_locked(proto::SubscriptionGroupConfig config, ChangeBy by) {
  if (on_put_) {
    on_put_(config);
  }
  versions_.note(config.name, false, by, clock_.wall_ms());
  GroupPtr group = put_locked(std::move(config));
  commit_locked('+', *group);
  return group;
}

GroupPtr Groups::find(std::string_view name) const {
  const std::scoped_lock lock(mutex_);
  return groups_.get(name);
}

Result<> Groups::check_new_locked(std::string_view name, std::size_t added) const {
  TENON_TRY(check_group_name(name));
  if (groups_.size() + added > config_.limits.groups_max) {
    return limit_reached("groups_max", config_.limits.groups_max, "delete unused consumer groups");
  }
  return ok();
}

Result<> Groups::check_new(std::string_view name) const {
  const std::scoped_lock lock(mutex_);
  return check_new_locked(name, 1);
}

GroupPtr Groups::find_or_create(std::string_view name) {
  GroupPtr created;
  {
    const std::scoped_lock lock(mutex_);
    if (GroupPtr known = groups_.get(name)) {
      return known;
    }
    if ((!config_.auto_create_group && !name.starts_with("CID_RMQ_SYS_")) ||
        check_new_locked(name, 1).has_error()) {
      return nullptr;
    }
    created = change_own_locked({.name = std::string(name)}, ChangeBy::kBroker);
  }
  log_info("broker", "consumer group created group={}", quote_text(name));
  if (listener_) {
    listener_();
  }
  return created;
}

Result<std::unique_lock<std::mutex>> Groups::prepare(
    std::vector<proto::SubscriptionGroupConfig>& configs) {
  std::set<std::string> asked;
  for (const proto::SubscriptionGroupConfig& config : configs) {
    TENON_TRY(check_group_settings(config));
    TENON_TRY(
        attribute_rules_.ask_guards(find(config.name).get(), attribute_changes_in(config), asked));
  }
  std::unique_lock lock(mutex_);
  std::size_t added = 0;
  for (proto::SubscriptionGroupConfig& config : configs) {
    TENON_TRY(attribute_rules_.apply(
        groups_.get(config.name).get(), attribute_changes_in(config), config));
    if (groups_.find(config.name) == nullptr) {
      TENON_TRY(check_new_locked(config.name, ++added));
    }
  }
  return lock;
}

Result<> Groups::check(std::vector<proto::SubscriptionGroupConfig> configs) {
  TENON_TRY(prepare(configs));
  return ok();
}

Result<> Groups::update(std::vector<proto::SubscriptionGroupConfig> configs) {
  {
    TENON_TRY(const auto lock, prepare(configs));
    for (proto::SubscriptionGroupConfig& config : configs) {
      log_info("broker",
               "consumer group set group={}",
               quote_text(excerpt(config.name, limit::kGroupBytes)));
      change_own_locked(std::move(config), ChangeBy::kAdministrator);
    }
  }
  return persist();
}

Result<> Groups::change_attributes(std::string_view name, std::string_view changes) {
  TENON_TRY(const auto parsed, parse_attribute_changes(changes));
  std::set<std::string> asked;
  TENON_TRY(attribute_rules_.ask_guards(find(name).get(), parsed, asked));
  {
    const std::scoped_lock lock(mutex_);
    const GroupPtr old = groups_.get(name);
    if (old == nullptr) {
      return Error{Errc::kNotFound, fmt::format("there is no group {}", excerpt(name))};
    }
    proto::SubscriptionGroupConfig config = *old;
    TENON_TRY(attribute_rules_.apply(old.get(), parsed, config));
    TENON_TRY(check_group_settings(config));
    log_info("broker",
             "consumer group changed group={} attributes={}",
             quote_text(excerpt(name, limit::kGroupBytes)),
             quote_text(excerpt(changes, limit::kGroupBytes)));
    change_own_locked(std::move(config), ChangeBy::kAdministrator);
  }
  return persist();
}

Result<bool> Groups::remove(std::string_view name) {
  GroupPtr old;
  {
    const std::scoped_lock lock(mutex_);
    old = groups_.get(name);
    if (old != nullptr) {
      groups_.erase(name);
      versions_.note(std::string(name), true, ChangeBy::kAdministrator, clock_.wall_ms());
      commit_locked('-', *old);
      log_info("broker",
               "consumer group deleted group={}",
               quote_text(excerpt(name, limit::kGroupBytes)));
    }
  }
  TENON_TRY(persist());  // also when a removal that failed here is repeated
  return old != nullptr;
}

Result<> Groups::adopt(proto::SubscriptionGroupConfig config) {
  {
    const std::scoped_lock lock(mutex_);
    commit_locked('+', *put_locked(std::move(config)));
  }
  return persist();
}

void Groups::replace_locked(proto::SubscriptionGroupTable table) {
  doubtful_ = doubtful_ || versions_.gap();
  groups_ = {};
  add_builtin();
  for (auto& [name, config] : table.groups) {
    config.name = name;
    put_locked(std::move(config));
  }
  extra_ = std::move(table.extra);
  version_ = table.version;
  file_.replaced();
  published_.publish(std::make_shared<const GroupMap>(groups_));
  doubtful_ = versions_.gap().has_value();
}

Result<> Groups::revise(const Revision<proto::SubscriptionGroupTable>& revision) {
  {
    const std::scoped_lock lock(mutex_);
    proto::SubscriptionGroupTable table{.version = version_, .extra = extra_};
    groups_.for_each([&](const GroupPtr& one) { table.groups.emplace(one->name, *one); });
    if (!revision(table, versions_)) {
      return ok();
    }
    versions_.count(table.version, clock_.wall_ms());
    replace_locked(std::move(table));
  }
  return persist();
}

Result<> Groups::follow(const proto::SubscriptionGroupTable& gone,
                        proto::SubscriptionGroupTable changed) {
  {
    const std::scoped_lock lock(mutex_);
    file_.record('-' + proto::encode(gone));
    file_.record('+' + proto::encode(changed));
    for (const auto& [name, config] : gone.groups) {
      groups_.erase(name);
    }
    for (auto& [name, config] : changed.groups) {
      config.name = name;
      put_locked(std::move(config));
    }
    versions_.replay(changed.extra);
    version_ = changed.version;
    published_.publish(std::make_shared<const GroupMap>(groups_));
  }
  return persist();
}

Result<> Groups::replace(proto::SubscriptionGroupTable table) {
  {
    const std::scoped_lock lock(mutex_);
    versions_.read(table.extra);
    replace_locked(std::move(table));
  }
  return persist();
}

proto::DataVersion Groups::version() const {
  const std::scoped_lock lock(mutex_);
  return version_;
}

std::string Groups::text() const {
  return with_checksum(proto::encode(stored(), true));
}

Result<> Groups::persist() {
  const std::int64_t counter = version().counter;
  const std::size_t size = published_.get()->size();
  TENON_TRY(file_.sync(size, [this] { return text(); }));
  mark_.write(counter);
  file_.save_when_due(size, [this] { return text(); });
  return ok();
}

Result<> Groups::flush() {
  const std::int64_t counter = version().counter;
  TENON_TRY(file_.save([this] { return text(); }));
  mark_.write(counter);
  return ok();
}

TableSnapshot<proto::SubscriptionGroupConfig> Groups::snapshot() const {
  const std::scoped_lock lock(mutex_);
  return {groups_, versions_, version_, extra_};
}

proto::SubscriptionGroupTable Groups::table() const {
  return copy(false);
}

proto::SubscriptionGroupTable Groups::stored() const {
  return copy(true);
}

proto::SubscriptionGroupTable Groups::copy(bool with_versions) const {
  const auto now = snapshot();
  proto::SubscriptionGroupTable t{.version = now.version, .extra = now.extra};
  (with_versions ? now.versions : TableVersions()).write(t.extra);
  now.entries.for_each([&t](const GroupPtr& group) { t.groups.emplace(group->name, *group); });
  return t;
}

}  // namespace tenon::broker

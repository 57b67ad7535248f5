#include "tables/settings_table.h"

#include "tables/groups.h"
#include "tables/table_load.h"
#include "tables/topics.h"

namespace tenon::broker {

template <class Entry, class Config, class Table>
SettingsTable<Entry, Config, Table>::SettingsTable(const BrokerConfig& config,
                                                   const Clock& clock,
                                                   const Format& format)
    : config_(config),
      clock_(clock),
      file_(config.store_root / "config" / format.file, format.member, IfEmpty::kRefuse, clock),
      version_{.timestamp = clock.wall_ms()},
      format_(format),
      text_([this] { return proto::encode(stored(), true); }),
      mark_(config.store_root / format.mark) {}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::load() {
  const std::scoped_lock lock(mutex_);
  Table table{.version = version_};
  TENON_TRY(load_table(file_, format_.decode, table, versions_, mark_.read(), clock_.wall_ms()));
  doubtful_ = versions_.gap().has_value();
  add_builtin();
  extra_ = std::move(table.extra);
  put_all_locked(table);
  warn_of_excess();
  return ok();
}

template <class Entry, class Config, class Table>
void SettingsTable<Entry, Config, Table>::put_all_locked(Table& table) {
  for (auto& [name, config] : entries_of(table)) {
    config.name = name;
    put_locked(std::move(config));
  }
  version_ = table.version;
  publish_locked();
}

template <class Entry, class Config, class Table>
void SettingsTable<Entry, Config, Table>::publish_locked() {
  auto visible = std::make_shared<SharedMap<Entry>>(entries_);
  for (const std::string& name : not_durable_) {
    visible->erase(name);
  }
  published_.publish(std::move(visible));
}

template <class Entry, class Config, class Table>
void SettingsTable<Entry, Config, Table>::commit_locked(char kind, const Config* config) {
  versions_.count(version_, clock_.wall_ms());
  Table change{.version = version_};
  if (config != nullptr) {
    entries_of(change).emplace(config->name, *config);
    versions_.write_one(config->name, change.extra);
  }
  file_.record(kind + proto::encode(change));
  publish_locked();
}

template <class Entry, class Config, class Table>
auto SettingsTable<Entry, Config, Table>::change_locked(Config config) -> EntryPtr {
  EntryPtr entry = put_locked(std::move(config));
  commit_locked('+', &config_of(*entry));
  return entry;
}

template <class Entry, class Config, class Table>
auto SettingsTable<Entry, Config, Table>::change_own_locked(Config config, ChangeBy by)
    -> EntryPtr {
  if (on_put_) {
    on_put_(config);
  }
  versions_.note(config.name, false, by, clock_.wall_ms());
  return change_locked(std::move(config));
}

template <class Entry, class Config, class Table>
Result<bool> SettingsTable<Entry, Config, Table>::remove(std::string_view name) {
  std::unique_lock lock(mutex_);
  const EntryPtr old = entries_.get(name);
  if (old != nullptr) {
    erase_locked(name);
    versions_.note(std::string(name), true, ChangeBy::kAdministrator, clock_.wall_ms());
    commit_locked('-', &config_of(*old));
    log_removal(name);
  }
  lock.unlock();
  TENON_TRY(persist());  // an earlier removal of this name may have failed here
  return old != nullptr;
}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::adopt(Config config) {
  std::unique_lock lock(mutex_);
  change_locked(std::move(config));
  lock.unlock();
  return persist();
}

template <class Entry, class Config, class Table>
void SettingsTable<Entry, Config, Table>::replace_locked(Table table) {
  doubtful_ = doubtful_ || versions_.gap();
  clear_locked();
  add_builtin();
  extra_ = std::move(table.extra);
  file_.replaced();
  put_all_locked(table);
  doubtful_ = versions_.gap().has_value();
}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::replace(Table table) {
  std::unique_lock lock(mutex_);
  versions_.read(table.extra);
  replace_locked(std::move(table));
  lock.unlock();
  return persist();
}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::revise(const Revision<Table>& revision) {
  std::unique_lock lock(mutex_);
  Table table = to_table({entries_, {}, version_, extra_});
  if (!revision(table, versions_)) {
    return ok();
  }
  versions_.count(table.version, clock_.wall_ms());
  replace_locked(std::move(table));
  lock.unlock();
  on_change_();
  return persist();
}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::follow(Table gone, Table changed) {
  std::unique_lock lock(mutex_);
  file_.record('-' + proto::encode(gone));
  file_.record('+' + proto::encode(changed));
  for (const auto& [name, config] : entries_of(gone)) {
    erase_locked(name);
  }
  versions_.replay(changed.extra);
  put_all_locked(changed);
  lock.unlock();
  return persist();
}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::persist() {
  std::unique_lock lock(mutex_);
  const std::int64_t counter = version_.counter;
  const std::size_t size = entries_.size();
  const std::set<std::string> written = not_durable_;
  lock.unlock();
  TENON_TRY(file_.sync(size, text_));
  mark_.write(counter);
  if (!written.empty()) {
    const std::scoped_lock again(mutex_);
    std::erase_if(not_durable_, [&](const std::string& name) { return written.contains(name); });
    publish_locked();
  }
  file_.save_when_due(size, text_);
  return ok();
}

template <class Entry, class Config, class Table>
Result<> SettingsTable<Entry, Config, Table>::flush() {
  const std::int64_t counter = version().counter;
  TENON_TRY(file_.save(text_));
  mark_.write(counter);
  return ok();
}

template <class Entry, class Config, class Table>
auto SettingsTable<Entry, Config, Table>::find(std::string_view name) const -> EntryPtr {
  const std::scoped_lock lock(mutex_);
  return entries_.get(name);
}

template <class Entry, class Config, class Table>
proto::DataVersion SettingsTable<Entry, Config, Table>::version() const {
  const std::scoped_lock lock(mutex_);
  return version_;
}

template <class Entry, class Config, class Table>
TableSnapshot<Entry> SettingsTable<Entry, Config, Table>::snapshot() const {
  const std::scoped_lock lock(mutex_);
  return {entries_, versions_, version_, extra_};
}

template <class Entry, class Config, class Table>
Table SettingsTable<Entry, Config, Table>::to_table(const TableSnapshot<Entry>& snapshot) {
  Table table{.version = snapshot.version, .extra = snapshot.extra};
  snapshot.entries.for_each([&table](const EntryPtr& entry) {
    entries_of(table).emplace(config_of(*entry).name, config_of(*entry));
  });
  return table;
}

template <class Entry, class Config, class Table>
Table SettingsTable<Entry, Config, Table>::stored() const {
  const auto now = snapshot();
  Table table = to_table(now);
  now.versions.write(table.extra);
  return table;
}

template class SettingsTable<Topic, proto::TopicConfig, proto::TopicTable>;
template class SettingsTable<GroupConfig, GroupConfig, proto::SubscriptionGroupTable>;

}  // namespace tenon::broker

// Tells which of two tables of topics, or of consumer groups, is later, and whether a table may lack
// changes. Both facts are members of the table's JSON, so they are stored and copied with it.
//
// Two nodes can each have changes that the other lacks, so each name has a version, which outlives its
// deletion. An administrator's change gets the master's epoch and time, and at least the last version
// plus one. A change that a broker makes by itself adds only one, so a topic that a send creates again
// never wins over the settings that were lost. What a replica creates for its clients counts nothing.
// Only the master of polling replicas begins to keep versions.
#pragma once

#include "util/shared_map.h"

#include "tenon/proto/bodies.h"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::broker {

/// Wraps as in Java: a file may hold any number.
inline std::int64_t next_counter(std::int64_t counter) noexcept {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(counter) + 1);
}

enum class ChangeBy : std::uint8_t { kAdministrator, kBroker };

/// A copy is cheap. Thread: as a value.
class TableVersions {
 public:
  using Members = std::map<std::string, std::string>;
  struct Entry {
    std::string name{};
    std::int64_t changed = 0;
    std::int64_t deleted = 0;  ///< the version of its last deletion
    bool lives() const noexcept { return changed > deleted; }
  };
  struct Gap {
    std::string why{};
    std::int64_t counter = 0;   ///< a sound table with this counter has what may be missing
    std::int64_t since_ms = 0;  ///< when it was noticed
  };

  /// Takes Tenon's members out of a table's, in place of what was known.
  void read(Members& members);
  void replay(const Members& of_record);
  void write(Members& members) const;
  /// For the journal's record of a change.
  void write_one(const std::string& name, Members& members) const;

  /// Set while the table may lack changes, which makes it doubtful.
  const std::optional<Gap>& gap() const noexcept { return gap_; }
  void open_gap(Gap gap);
  void close_gap() noexcept { gap_.reset(); }
  /// Whether an administrator has changed the entry while the table was doubtful.
  bool changed_in_gap(const std::string& name) const;

  bool kept() const noexcept { return kept_; }
  void keep() noexcept { kept_ = true; }
  void lead(std::uint64_t epoch) noexcept;
  void follow() noexcept { follows_ = true; }
  bool is_of_earlier_master(std::int64_t version) const noexcept { return version < epoch_base_; }

  Entry of(const std::string& name) const;
  void set(Entry entry);
  const SharedMap<Entry>& entries() const noexcept { return entries_; }
  /// Counts a change in the version of the whole table.
  void count(proto::DataVersion& version, std::int64_t now_ms) const;
  void note(const std::string& name, bool deleted, ChangeBy by, std::int64_t now_ms);

 private:
  void forget_old_deletions();

  SharedMap<Entry> entries_{};
  std::optional<Gap> gap_{};
  bool kept_ = false;
  bool follows_ = false;
  std::int64_t epoch_base_ = 0;
  std::size_t deletions_ = 0;  ///< by this process
};

/// A table at one moment. It shares its memory with the table.
template <class T>
struct TableSnapshot {
  SharedMap<T> entries{};
  TableVersions versions{};
  proto::DataVersion version{};
  TableVersions::Members extra{};

  /// The names whose entry or version was set or removed between the two.
  std::set<std::string> differences(const TableSnapshot& other) const {
    std::set<std::string> names;
    const auto add = [&names](std::string_view name) { names.emplace(name); };
    entries.for_each_difference(other.entries, add);
    versions.entries().for_each_difference(other.versions.entries(), add);
    return names;
  }
};

/// Works on a copy of a whole table and on its versions, under the table's lock.
/// @return whether the copy replaces the table
template <class Table>
using Revision = std::function<bool(Table& table, TableVersions& versions)>;

}  // namespace tenon::broker

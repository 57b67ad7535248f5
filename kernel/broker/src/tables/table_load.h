// What the tables of topics and of groups share: their journal records, and how a file is read.
//
// A record is '+' (these entries are set) or '-' (they are deleted), then a table in the file's own
// format that has only those entries, and the version after the change.
#pragma once

#include "tables/limits.h"
#include "tables/table_file.h"

#include "tenon/base/log.h"
#include "tenon/base/result.h"

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::broker {

/// Wraps as in Java: a file may hold any number.
inline std::int64_t next_counter(std::int64_t counter) noexcept {
  return static_cast<std::int64_t>(static_cast<std::uint64_t>(counter) + 1);
}

/// Applies the journal to `table`, which is what the file holds.
template <class Table, class Entries>
Result<> replay_journal(const TableFile::Journal& journal,
                        Result<Table> (*decode)(std::string_view),
                        Entries Table::* entries,
                        Table& table) {
  Entries of_journal;
  Entries& target = journal.foreign ? of_journal : table.*entries;
  for (const std::string& record : journal.records) {
    TENON_TRY(auto change, decode(std::string_view(record).substr(record.empty() ? 0 : 1)));
    for (auto& [name, entry] : change.*entries) {
      if (record.starts_with('+')) {
        target.insert_or_assign(name, std::move(entry));
      } else {
        target.erase(name);
      }
    }
    if (!journal.foreign) {
      table.version = change.version;
    }
  }
  if (!of_journal.empty()) {
    table.version.counter = next_counter(table.version.counter);
  }
  (table.*entries).merge(of_journal);
  return ok();
}

/// Reads file and journal; `table` stays as it is if there are none. An entry is called like its key,
/// by which RocketMQ looks it up.
template <class Table, class Entries>
Result<> load_table(TableFile& file,
                    Result<Table> (*decode)(std::string_view),
                    Entries Table::* entries,
                    Table& table) {
  const auto parse = [&](std::string_view text) -> Result<> {
    TENON_TRY(table, decode(text));
    return ok();
  };
  TENON_TRY(const auto journal, file.load(parse));
  if (auto replayed = replay_journal(journal, decode, entries, table); replayed.has_error()) {
    return Error{Errc::kCorrupt,
                 fmt::format("{}.journal: {}; move it away to start without the last changes",
                             file.path().string(),
                             replayed.error().detail)};
  }
  for (auto& [key, entry] : table.*entries) {
    if (!entry.name.empty() && entry.name != key) {
      log_warn("broker",
               "the entry '{0}' of a file is named '{1}' inside; it counts as '{0}' and leaves "
               "'{1}' alone file={2}",
               excerpt(key),
               excerpt(entry.name),
               file.path().string());
    }
    entry.name = key;
  }
  return ok();
}

}  // namespace tenon::broker

// The Raft log without its messages. For each segment of the commit log there are two files, named
// after the segment's offset; they are deleted with it, so retention is Raft's compaction.
//
//   .index   head    magic "RQRI" 4, version 4, offset of the segment 8; of the entry before the
//                    first: index 8, term 8, check 4; CRC-32 of the head 4
//            record  term 8, start 8, offset in .bodies 8, length 4, CRC-32 of the bytes 4, kind 2,
//                    node 2, check 4
//   .bodies  the bytes of the entries that are not in the commit log, in a row
//
// A check is the CRC-32 of the check before it, the index and the record, so a leftover of a
// replaced entry never continues the log. Records, bodies and the commit log may reach the disk in
// any order: recovery tests them against each other. Only the newest records are kept in memory.
#pragma once

#include "environment.h"
#include "message.h"

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::raft {

struct StoredEntry : Entry {
  std::uint64_t segment = 0;
  std::uint64_t body_offset = 0;
  std::uint32_t check = 0;

  /// Of an entry that is not in the commit log; nothing if it is gone or damaged. Thread: any.
  std::optional<std::string> read_body(Files& files) const;
};

/// One thread at a time.
class EntryIndex {
 public:
  struct Options {
    std::uint64_t segment_bytes = 0;
    std::size_t cached_entries = 0;
    std::size_t growth_bytes = 0;  ///< zeros written ahead, so that a sync changes no file size
    bool guard_cuts = true;        ///< false only to test the simulator
    bool defer_syncs = true;       ///< the same
  };

  EntryIndex(Files& files, Options options);

  /// Keeps the entries up to `applied` and those after it as long as they are `intact`. The latter
  /// are written again, and are durable once take_dirty() is synced.
  void recover(std::uint64_t applied, const std::function<bool(const StoredEntry&)>& intact);
  /// Whether a call has thrown because a file is damaged.
  bool damaged() const { return damaged_; }
  /// An empty log; the files stay.
  void forget();
  void clear();
  /// An empty log behind the entry (index, term), which ended at the start of a segment.
  void restart(std::uint64_t index, std::uint64_t term, std::uint64_t start);

  std::uint64_t first() const { return files_.empty() ? 1 : files_.front().before.index + 1; }
  std::uint64_t last() const { return last_.index; }
  std::uint64_t last_term() const { return last_.term; }
  /// Offsets in the commit log.
  std::uint64_t start() const { return files_.empty() ? 0 : files_.front().before.start; }
  std::uint64_t last_segment() const { return files_.empty() ? 0 : files_.back().before.start; }
  std::uint64_t end() const { return last_.end(); }
  /// first() - 1 <= index <= last(); of the former only index, term and end are known.
  StoredEntry at(std::uint64_t index) const;
  /// Where the first entry of a later term starts; a damaged record may make it a later one.
  std::optional<std::uint64_t> start_after_term(std::uint64_t term) const;
  bool is_recent(std::uint64_t index) const { return index + cache_.size() > last(); }

  /// Waits for no sync. Changes nothing that matters if it throws.
  void append(const Entry& entry, std::string_view body);
  /// Durably removes the entries after `index`.
  void cut(std::uint64_t index);
  /// Forgets the segments below `min_offset`; returns their files, to be removed in this order.
  std::vector<std::string> compact(std::uint64_t min_offset);
  /// The files that have to be synced for all appends so far.
  std::set<std::string> take_dirty() { return std::exchange(dirty_, {}); }

 private:
  struct File {
    StoredEntry before;  ///< start = the segment, check = that of the head
    std::uint32_t check_before = 0;
  };

  [[noreturn]] void throw_damaged(std::uint64_t segment) const;
  std::optional<File> read_head(const std::string& name) const;
  /// Returns the files behind the first gap, which a crash may leave of a new segment.
  std::vector<std::string> read_heads();
  /// Throws if the files lack it.
  StoredEntry find_applied(std::uint64_t applied) const;
  void rewrite_after(const StoredEntry& applied);
  void add_file(std::uint64_t segment);
  void remove_files(std::uint64_t segment);
  const File& file_after(std::uint64_t index) const;
  std::optional<StoredEntry> read(const File& file, std::uint64_t index) const;
  std::uint32_t check_of(std::uint32_t previous,
                         std::uint64_t index,
                         std::string_view record) const;
  void remember(const StoredEntry& entry);

  Files& disk_;
  Options options_;
  std::deque<File> files_;
  std::deque<StoredEntry> cache_;
  StoredEntry last_;             ///< `before` of the last file while that has no record
  std::uint64_t allocated_ = 0;  ///< size of the last index file
  std::set<std::string> dirty_;
  mutable bool damaged_ = false;
};

}  // namespace tenon::raft

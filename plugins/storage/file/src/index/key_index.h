// The key index: index files in order of their creation (spec: store §6, §17).
#pragma once

#include "index/index_file.h"

#include "tenon/base/result.h"
#include "tenon/proto/message.h"
#include "tenon/store/host_services.h"
#include "tenon/store/indexed_properties.h"
#include "tenon/store_format/manifest.h"

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::store_file {

/// Keys of neighbouring records. Each has its slot in another cache line, so they are fetched together.
struct KeyGroup {
  struct Record {
    std::uint64_t phys = 0;
    std::int64_t store_ms = 0;
    std::uint32_t first = 0;  ///< of its hashes
    std::uint32_t count = 0;
  };
  std::vector<Record> records{};
  std::vector<std::int32_t> hashes{};

  void clear() noexcept {
    records.clear();
    hashes.clear();
  }
  /// The next `count` hashes are this record's.
  void add_record(std::uint64_t phys, std::int64_t store_ms, std::size_t count) {
    if (count > 0) {
      const std::uint32_t first = records.empty() ? 0 : records.back().first + records.back().count;
      records.push_back({phys, store_ms, first, static_cast<std::uint32_t>(count)});
    }
  }
  void add(const store::IndexedProperties& properties,
           const store::KeyHasher& hasher,
           std::uint64_t phys,
           std::int64_t store_ms) {
    const std::size_t before = hashes.size();
    properties.for_each_key([&](std::string_view key) { hashes.push_back(hasher(key)); });
    add_record(phys, store_ms, hashes.size() - before);
  }
};

/// Thread: any; one lock, held over page faults, so not for I/O threads. Records are inserted by
/// one thread in log order. Trap: a full file takes seconds to write or to free, and who prepares the
/// log's pages takes the lock too: both are done without it.
class KeyIndex {
 public:
  explicit KeyIndex(const store::HostServices& host)
      : host_(host) {}

  /// Finds slots and items of the files of a folder: as configured, else one slot for four items,
  /// else the first shape that fits the content.
  /// @return kIncompatible if none does; names the options to set
  static Result<IndexShape> find_shape(const std::string& folder,
                                       const std::vector<std::string>& names,
                                       std::uint64_t file_bytes,
                                       IndexShape configured);

  /// Opens the files up to the first that is blank, damaged, not as listed or, after a crash, not
  /// listed. That one is taken back to the mark if it can be. The rest is deleted and made again from
  /// the log (spec: store §13.5). @return whether the index is as it was at the mark
  Result<bool> load(std::string folder,
                    IndexShape shape,
                    const std::vector<std::string>& names,
                    bool crashed,
                    std::span<const store_format::ManifestIndexFile> listed,
                    const std::optional<IndexMark>& mark);
  /// Returns null for an index without a file. Its header changes with each insert and cut.
  std::shared_ptr<const IndexFile> newest_file() const;
  /// For the manifest: the full files that end up to that position; all files for TENON_NO_LIMIT.
  Result<std::vector<store_format::ManifestIndexFile>> describe(std::uint64_t synced);
  /// Log position of the last record with an entry; 0 without any.
  std::uint64_t last_phys() const;
  /// Whether the newest file is full: more keys of its last record may have been in the next one.
  bool ends_full() const;
  /// Adds the keys of a record to a group. Takes no lock.
  static void collect(const proto::MessageView& record, KeyGroup& group);
  /// Adds the keys of the group's records, unless they are there, and takes those records out of it.
  /// kFull, kIo: try again later, nothing is lost as long as the caller keeps the position of the rest.
  Result<> insert(KeyGroup& group);
  /// Physical offsets for a key, newest first, at most max.
  std::vector<std::uint64_t> query(std::string_view topic,
                                   std::string_view key,
                                   std::int64_t begin_ms,
                                   std::int64_t end_ms,
                                   std::size_t max) const;
  struct LastUpdate {
    std::int64_t ms = 0;
    std::uint64_t phys = 0;
  };
  LastUpdate last_update() const;

  /// Removes the entries of records at or behind phys. @return whether there were any
  bool cut(std::uint64_t phys);
  std::uint32_t remove_expired(std::uint64_t log_min);
  void clear(bool delete_files);
  /// Brings the newest file to the disk, and the names of all.
  Result<> sync() const;
  void forget_pages() const;
  /// These two take no lock, since insert() holds it while a frozen disk holds up a page fault.
  std::size_t count() const noexcept { return count_.load(); }
  std::uint64_t mapped_bytes() const noexcept { return count() * shape_.file_bytes(); }

  /// The path of the file that should have the keys of an indexed record, if it has not.
  std::optional<std::string> file_that_lacks(const proto::MessageView& record);
  struct LinksChecked {
    std::uint64_t bytes = 0;               ///< 0: all files are done; the next call starts over
    std::optional<std::string> damaged{};  ///< path
  };
  /// Checks the next few links of the hash chains. Takes four bytes of memory for each slot.
  LinksChecked check_links();
  /// Deletes that file and all later ones.
  void remove_from(const std::string& path);

  /// Called by insert() with a file that became full, once, without the lock: brings it to the disk.
  std::function<void(const IndexFile& full)> on_complete{};

 private:
  using Files = std::vector<std::shared_ptr<IndexFile>>;

  struct Links {
    std::string path{};
    std::uint32_t item = 1;
    std::uint32_t slot = 0;
    std::vector<std::uint32_t> newest{};  ///< for each slot, of the items before `item`
  };

  bool resume(IndexFile& file, const IndexMark& mark) const;
  bool add_at_once(const KeyGroup& group);
  Result<> add_keys(const KeyGroup::Record& record,
                    std::span<const std::int32_t> hashes,
                    Files& completed);
  Result<> add_file(Files& completed);
  std::string new_name() const;

  const store::HostServices& host_;
  mutable std::mutex mutex_{};
  std::string folder_{};
  IndexShape shape_{};
  Files files_{};
  std::atomic<std::size_t> count_{0};  ///< of files_
  std::uint32_t checked_item_ = 0;
  Links links_{};
};

}  // namespace tenon::store_file

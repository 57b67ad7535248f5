// A store folder opened for reading: which files there are, and what is wrong with their names and
// sizes already (spec: store §1, §25). Nothing in it is changed.
#pragma once

#include "tenon/base/result.h"
#include "tenon/store_format/batch_queue.h"
#include "tenon/store_format/checkpoint.h"
#include "tenon/store_format/index.h"
#include "tenon/store_format/log_folders.h"
#include "tenon/store_format/manifest.h"
#include "tenon/store_format/queue_origins.h"
#include "tenon/store_format/unit.h"
#include "tenon/store_tool/finding.h"
#include "tenon/store_tool/read_files.h"

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::store_tool {

using store_format::PlacedUnit;
using store_format::QueueType;
using QueueKey = std::pair<std::string, std::uint32_t>;

struct QueueFiles {
  std::string topic{};
  std::uint32_t id = 0;
  Sequence units{};
  Sequence ext{};  ///< empty without an extension
  QueueType type = QueueType::kSimple;

  /// Where in `units` the unit with that number lies, and back.
  std::uint64_t position_of(std::int64_t number) const noexcept {
    return static_cast<std::uint64_t>(number) * unit_bytes_of(type);
  }
  std::int64_t number_at(std::uint64_t position) const noexcept {
    return static_cast<std::int64_t>(position / unit_bytes_of(type));
  }
};

struct IndexFileView {
  std::string name{};
  std::unique_ptr<ReadFile> file{};
  store_format::IndexHeader header{};
  std::uint32_t items() const noexcept { return header.next_item - 1; }
};

struct OpenOptions {
  bool snapshot = false;         ///< a broker may be running on the folder: what grows is no fault
  bool reads_deletions = false;  ///< from the whole log, and not only from `queue_origins`
  /// Tried first for index files; the sizes of RocketMQ's defaults.
  store_format::IndexShape index_shape{5'000'000, 20'000'000};
  /// Sizes for what the folder has no file of.
  std::uint64_t log_file_bytes = 1ull << 30;
  std::uint64_t queue_file_bytes = 6'000'000;
  /// Where the log lies; without growing folders: commitlog below the root.
  store_format::LogFolders log_folders{};
};

/// Thread: one at a time.
class Folder {
 public:
  /// @return kNotFound: no such folder, nothing of a store in it, or its log is not where it should
  /// be; kConflict: a broker uses it (and `snapshot` is not set); kIncompatible: the log is that of a
  /// DLedger broker, or there are two
  static Result<std::unique_ptr<Folder>> open(const std::string& root, const OpenOptions& options);

  const std::string& root() const noexcept { return root_; }
  const Sequence& log() const noexcept { return log_; }
  /// By topic and id.
  const std::vector<QueueFiles>& queues() const noexcept { return queues_; }
  const QueueFiles* find_queue(std::string_view topic, std::uint32_t id) const noexcept;
  /// Oldest first. Files that cannot be read as an index are left out (a finding says so).
  const std::vector<IndexFileView>& index() const noexcept { return index_; }
  store_format::IndexShape index_shape() const noexcept { return index_shape_; }
  bool has_index_files() const noexcept { return has_index_files_; }
  const store_format::Checkpoint& checkpoint() const noexcept { return checkpoint_; }
  /// Nothing if it is missing or damaged, or another broker may have written since.
  std::optional<store_format::Manifest> read_manifest() const;
  /// Deleted topics, and queues that do not begin with their first record in the log.
  const store_format::QueueOrigins& origins() const noexcept { return origins_; }
  bool origins_grew() const noexcept { return origins_grew_; }  ///< beyond what their file has
  /// Whether a record is of a topic that was deleted since.
  bool is_deleted(const proto::MessageView& m) const {
    return origins_.hides(
        m.topic, static_cast<std::uint32_t>(m.queue_id), static_cast<std::uint64_t>(m.phys_offset));
  }
  /// Where the records of a queue begin, and where it goes on without any.
  store_format::QueueOrigin origin_of(std::string_view topic, std::uint32_t id) const {
    return origins_.find(topic, id).value_or(store_format::QueueOrigin{});
  }
  bool abort() const noexcept { return abort_; }
  bool snapshot() const noexcept { return snapshot_; }
  /// Of the queues that a topic has, or would get.
  QueueType type_of(std::string_view topic) const noexcept {
    return batch_topics_.contains(topic) ? QueueType::kBatch : QueueType::kSimple;
  }
  std::uint64_t queue_file_bytes(QueueType type) const noexcept {
    return type == QueueType::kBatch ? batch_file_bytes_ : queue_file_bytes_;
  }

  /// What was seen while opening.
  const std::vector<Finding>& findings() const noexcept { return findings_; }
  /// Whether a path, as findings have it, is that of a file of the log.
  bool is_of_log(const std::string& file) const;
  /// Path as findings have it: below the root.
  std::string relative(const std::string& path) const;
  /// A finding about a position in the log, without its text.
  Finding at_log(std::uint64_t pos, std::string_view kind, Severity severity) const;

 private:
  explicit Folder(std::string root)
      : root_(std::move(root)) {}
  Result<> list_log(const OpenOptions& options);
  Result<> find_log(const store_format::LogFolders& folders);
  Result<> list_queues(const OpenOptions& options);
  Result<std::uint64_t> list_queues_of(QueueType type, std::uint64_t usual_bytes);
  Result<> list_index(const OpenOptions& options);
  void list_marks();
  Result<> list_origins();
  void read_deletion_records();
  Result<> refuse_dledger() const;
  Result<> list_sequence(Sequence& sequence);
  Result<> list_folder(Sequence& sequence, std::uint32_t folder);
  void judge_sizes(const Sequence& sequence, std::uint64_t unit);
  void note(Severity severity, std::string_view kind, const std::string& path, std::string text);

  std::string root_;
  Sequence log_{};
  std::vector<QueueFiles> queues_{};
  std::vector<IndexFileView> index_{};
  store_format::IndexShape index_shape_{};
  store_format::Checkpoint checkpoint_{};
  store_format::QueueOrigins origins_{};
  bool origins_grew_ = false;
  store_format::TopicNames batch_topics_{};
  std::vector<Finding> findings_{};
  std::uint64_t queue_file_bytes_ = 0;
  std::uint64_t batch_file_bytes_ = 0;
  bool has_index_files_ = false;
  bool abort_ = false;
  bool snapshot_ = false;
};

/// End of a queue: the number behind that of its last unit. Looks at few pages. The number of a unit is
/// its queue offset, except in batch queues.
std::int64_t queue_end(const QueueFiles& queue);
std::int64_t queue_begin(const QueueFiles& queue);
std::optional<PlacedUnit> unit_at(const QueueFiles& queue, std::int64_t number);
/// The first queue offset of the unit with that number; for queue_end() the next to be given out.
std::int64_t offset_of(const QueueFiles& queue, std::int64_t number);
/// The number of the first unit that has this offset or a later one; queue_end() if none has.
std::int64_t first_unit_from(const QueueFiles& queue, std::int64_t offset);

/// Whether somebody holds the lock of a store folder: another process, which Java's brokers and
/// ours both are.
bool is_locked(const std::string& root);

/// The lock of a store folder, for changing it. Thread: one.
class WriteLock {
 public:
  static Result<std::unique_ptr<WriteLock>> take(const std::string& root);
  ~WriteLock();
  WriteLock(const WriteLock&) = delete;
  WriteLock& operator=(const WriteLock&) = delete;

 private:
  explicit WriteLock(int fd)
      : fd_(fd) {}
  int fd_;
};

}  // namespace tenon::store_tool

#include "base/layout.h"

#include "base/mapped_file.h"

#include "tenon/base/parallel.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <memory>
#include <optional>

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

namespace tenon::store_file {

namespace fs = std::filesystem;

namespace {

constexpr std::string_view kRemedy =
    "move it out of the directory (or restore the original) and start again; nothing was changed";

/// A length in a record or filler has 31 bits; and no sum of positions overflows.
constexpr std::uint64_t kFileBytesMax = 0x7fff'ffff;
constexpr std::uint64_t kFileBaseMax = std::uint64_t{1} << 62;

using store_format::number_of;

struct Entry {
  std::string name{};
  std::uint64_t bytes = 0;
  const std::string* folder = nullptr;  ///< of the caller

  std::string path() const { return *folder + "/" + name; }
};

/// Calls use(name, status) for what is in a folder, until an error; absent folder = nothing. A link counts
/// as what it points to. Of a folder the status has the type alone, of a link to nothing it is zero. Not
/// std::filesystem: with many queues its paths and further calls are a tenth of the start.
template <class Use>
Result<> for_each_in(const std::string& folder, Use&& use) {
  const std::unique_ptr<DIR, int (*)(DIR*)> listing(::opendir(folder.c_str()), ::closedir);
  if (listing == nullptr) {
    return errno == ENOENT ? ok() : Result<>(os_error("read directory " + folder, errno));
  }
  while (true) {
    errno = 0;  // Trap: a folder that cannot be read on looks like its end
    const dirent* entry = ::readdir(listing.get());
    if (entry == nullptr) {
      return errno == 0 ? ok() : Result<>(os_error("read directory " + folder, errno));
    }
    const std::string name = entry->d_name;
    if (name == "." || name == "..") {
      continue;
    }
    struct stat status{};
    if (entry->d_type == DT_DIR) {
      status.st_mode = S_IFDIR;
    } else if (::fstatat(::dirfd(listing.get()), entry->d_name, &status, 0) != 0 &&
               errno != ENOENT) {
      const int error = errno;
      return os_error(fmt::format("read directory {}: {}", folder, name), error);
    }
    TENON_TRY(use(name, status));
  }
}

/// Names and sizes of the plain files of a folder. Sub-folders are left alone, as 5.x does.
Result<std::vector<Entry>> list_files(const std::string& folder) {
  std::vector<Entry> entries;
  TENON_TRY(
      for_each_in(folder, [&](const std::string& name, const struct stat& status) -> Result<> {
        if (status.st_mode == 0) {
          return os_error(fmt::format("read directory {}: {}", folder, name), ENOENT);
        }
        if (!S_ISDIR(status.st_mode)) {
          const auto bytes =
              static_cast<std::uint64_t>(S_ISREG(status.st_mode) ? status.st_size : 0);
          entries.push_back({name, bytes, &folder});
        }
        return ok();
      }));
  std::sort(
      entries.begin(), entries.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  return entries;
}

/// Whether a file was made but never written.
bool is_blank(const std::string& path) {
  std::ifstream in(path, std::ios::binary);
  std::vector<std::uint8_t> part(1u << 20);
  while (in) {
    in.read(reinterpret_cast<char*>(part.data()), static_cast<std::streamsize>(part.size()));
    if (!is_zero({part.data(), static_cast<std::size_t>(in.gcount())})) {
      return false;
    }
  }
  return in.eof();
}

/// Checks files named by position, in order. `file_bytes` is 0 until the first file tells. Each one that
/// belongs to the sequence is given to `take`.
template <class Take>
Result<> check_sequence(const std::vector<Entry>& entries,
                        std::uint64_t& file_bytes,
                        std::uint64_t unit,
                        std::vector<std::string>& empty_files,
                        Take&& take) {
  std::optional<std::uint64_t> before;
  for (std::size_t i = 0; i < entries.size(); ++i) {
    const std::string path = entries[i].path();
    const auto base = store_format::base_of_name(entries[i].name);
    if (!base) {
      return Error{
          Errc::kCorrupt,
          fmt::format("{} does not belong to the store: a name of 20 digits is expected; {}",
                      path,
                      kRemedy)};
    }
    if (entries[i].bytes == 0 && i + 1 == entries.size()) {
      empty_files.push_back(path);  // a crash between creating and enlarging it
      continue;
    }
    if (entries[i].bytes > kFileBytesMax || *base > kFileBaseMax) {
      return Error{Errc::kCorrupt,
                   fmt::format("{} with {} bytes does not belong to the store, whose files have at "
                               "most {} bytes and names up to {}; {}",
                               path,
                               entries[i].bytes,
                               kFileBytesMax,
                               kFileBaseMax,
                               kRemedy)};
    }
    if (file_bytes == 0) {
      file_bytes = std::max<std::uint64_t>(entries[i].bytes, 1);
    }
    if (entries[i].bytes != file_bytes || entries[i].bytes % unit != 0) {
      return Error{Errc::kCorrupt,
                   fmt::format("{} has {} bytes, but files of {} bytes are expected; {}",
                               path,
                               entries[i].bytes,
                               file_bytes,
                               kRemedy)};
    }
    const bool is_last = i + 1 == entries.size();
    if (is_last && before && *base % file_bytes == 0 && *base > *before + file_bytes &&
        is_blank(path)) {
      empty_files.push_back(path);  // made ahead while the log was cut, and then came the crash
      continue;
    }
    if (*base % file_bytes != 0 || (before && *base != *before + file_bytes)) {
      return Error{
          Errc::kCorrupt,
          fmt::format("{} does not continue the file before it (files of {} bytes): a file "
                      "is missing or misplaced, {} is expected; {}",
                      path,
                      file_bytes,
                      store_format::file_name_of(before ? *before + file_bytes
                                                        : *base - *base % file_bytes),
                      kRemedy)};
    }
    before = *base;
    take(*base, entries[i]);
  }
  return ok();
}

/// Checks a folder of files named by position.
/// @param rebuilds  a file of a wrong size or behind a hole is to be removed, with all later ones
Result<std::vector<std::uint64_t>> scan_sequence(const std::string& folder,
                                                 std::uint64_t& file_bytes,
                                                 std::uint64_t unit,
                                                 bool rebuilds,
                                                 std::vector<std::string>& empty_files) {
  TENON_TRY(std::vector<Entry> entries, list_files(folder));
  const auto base_of = [&](std::size_t i) { return store_format::base_of_name(entries[i].name); };
  std::size_t sound = rebuilds ? 0 : entries.size();
  while (sound < entries.size() && entries[sound].bytes == file_bytes &&
         base_of(sound) == base_of(0).value_or(0) + sound * file_bytes) {
    ++sound;
  }
  for (; entries.size() > sound && base_of(entries.size() - 1); entries.pop_back()) {
    empty_files.push_back(entries.back().path());
  }
  std::vector<std::uint64_t> bases;
  TENON_TRY(
      check_sequence(entries, file_bytes, unit, empty_files, [&](std::uint64_t base, const Entry&) {
        bases.push_back(base);
      }));
  return bases;
}

/// Trap: a Java broker makes the next file ahead in the folder that has its turn then; when a disk fills
/// up meanwhile, it makes the file once more in another folder, and a crash leaves the first one blank.
Result<> drop_doubles(std::vector<Entry>& entries, std::vector<std::string>& empty_files) {
  for (std::size_t i = 1; i < entries.size();) {
    const Entry& a = entries[i - 1];
    const Entry& b = entries[i];
    if (a.name != b.name) {
      ++i;
      continue;
    }
    const bool second = is_blank(b.path());
    if (!second && !is_blank(a.path())) {
      return Error{
          Errc::kCorrupt,
          fmt::format("{} and {} have the same name: leave the one that belongs to this log; "
                      "nothing was changed",
                      a.path(),
                      b.path())};
    }
    empty_files.push_back(second ? b.path() : a.path());
    entries.erase(entries.begin() + static_cast<std::ptrdiff_t>(second ? i : i - 1));
  }
  return ok();
}

/// The files of all folders of the log together are one sequence (spec: store §2.6).
Result<> scan_log(const std::vector<std::string>& folders, Layout& layout) {
  std::vector<Entry> all;
  for (const std::string& folder : folders) {
    std::error_code ec;
    for (const std::string& other : folders) {
      if (&other != &folder && fs::equivalent(folder, other, ec)) {
        return Error{Errc::kInvalid, fmt::format("{} and {} are one directory", folder, other)};
      }
    }
    TENON_TRY(const std::vector<Entry> entries, list_files(folder));
    all.insert(all.end(), entries.begin(), entries.end());
  }
  std::stable_sort(
      all.begin(), all.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  TENON_TRY(drop_doubles(all, layout.empty_files));
  return check_sequence(
      all, layout.log_file_bytes, 1, layout.empty_files, [&](std::uint64_t base, const Entry& e) {
        layout.log_bases.push_back(base);
        layout.log_places.push_back(*e.folder);
      });
}

/// What lies in the folder of a topic.
struct TopicScan {
  bool rebuilds = false;
  std::vector<QueueFolder> queues{};
  std::vector<std::string> empty_files{};
};

/// The sizes are 0 until the first file tells.
Result<> scan_topic(const std::string& root,
                    QueueType type,
                    const std::string& topic,
                    std::uint64_t& queue_file_bytes,
                    std::uint64_t* ext_file_bytes,
                    TopicScan& scan) {
  const std::string folder = queues_folder(root, type) + "/" + topic;
  return for_each_in(folder, [&](const std::string& id, const struct stat& status) -> Result<> {
    const auto number = number_of(id);
    if (!S_ISDIR(status.st_mode) || !number || *number > 0x7fff'ffffu) {
      return ok();  // ignored by the Java broker too
    }
    QueueFolder queue;
    queue.topic = topic;
    queue.id = static_cast<std::uint32_t>(*number);
    TENON_TRY(queue.bases,
              scan_sequence(folder + "/" + id,
                            queue_file_bytes,
                            unit_bytes_of(type),
                            scan.rebuilds,
                            scan.empty_files));
    if (ext_file_bytes != nullptr) {
      TENON_TRY(queue.ext_bases,
                scan_sequence(ext_folder(root, queue.topic, queue.id),
                              *ext_file_bytes,
                              1,
                              scan.rebuilds,
                              scan.empty_files));
    }
    scan.queues.push_back(std::move(queue));
    return ok();
  });
}

Result<std::vector<std::string>> list_topics(const std::string& root, QueueType type) {
  std::vector<std::string> topics;
  TENON_TRY(
      for_each_in(queues_folder(root, type),
                  [&](const std::string& name, const struct stat& status) -> Result<> {
                    if (S_ISDIR(status.st_mode)) {  // a RocksDB store keeps its own files here
                      topics.push_back(name);
                    }
                    return ok();
                  }));
  return topics;
}

void add_to(Layout& layout, TopicScan& scan) {
  std::move(scan.queues.begin(), scan.queues.end(), std::back_inserter(layout.queues));
  std::move(
      scan.empty_files.begin(), scan.empty_files.end(), std::back_inserter(layout.empty_files));
}

Result<> scan_queues(const std::string& root, Layout& layout) {
  std::error_code ec;
  TENON_TRY(const std::vector<std::string> topics, list_topics(root, QueueType::kSimple));
  const bool has_ext = fs::exists(root + "/consumequeue_ext", ec);
  std::vector<TopicScan> scans(topics.size(), {layout.rebuilds});
  std::size_t first = 0;  // that need not look for the sizes
  for (; first < topics.size() &&
         (layout.queue_file_bytes == 0 || (has_ext && layout.ext_file_bytes == 0));
       ++first) {
    TENON_TRY(scan_topic(root,
                         QueueType::kSimple,
                         topics[first],
                         layout.queue_file_bytes,
                         has_ext ? &layout.ext_file_bytes : nullptr,
                         scans[first]));
  }
  TENON_TRY(for_each_in_parallel(topics.size() - first, [&](std::size_t i) {
    std::uint64_t queue_file_bytes = layout.queue_file_bytes;
    std::uint64_t ext_file_bytes = layout.ext_file_bytes;
    return scan_topic(root,
                      QueueType::kSimple,
                      topics[first + i],
                      queue_file_bytes,
                      has_ext ? &ext_file_bytes : nullptr,
                      scans[first + i]);
  }));
  for (TopicScan& scan : scans) {
    add_to(layout, scan);
  }
  return ok();
}

/// After scan_queues().
Result<> scan_batch_queues(const std::string& root, Layout& layout) {
  TENON_TRY(const std::vector<std::string> topics, list_topics(root, QueueType::kBatch));
  TopicScan scan{layout.rebuilds};
  for (const std::string& topic : topics) {
    TENON_TRY(scan_topic(root, QueueType::kBatch, topic, layout.batch_file_bytes, nullptr, scan));
  }
  std::erase_if(scan.queues, [](const QueueFolder& queue) { return queue.bases.empty(); });
  store_format::TopicNames batch;
  for (const QueueFolder& queue : scan.queues) {
    batch.insert(queue.topic);
  }
  std::vector<std::string_view> simple;
  for (const QueueFolder& queue : layout.queues) {
    simple.push_back(queue.topic);
  }
  TENON_TRY(layout.batch_topics, store_format::batch_topics_of(root, std::move(batch), simple));
  if (layout.batch_file_bytes == 0) {
    layout.batch_file_bytes = store_format::kBatchQueueFileBytes;
  }
  add_to(layout, scan);
  return ok();
}

Result<> scan_index(const std::string& root, Layout& layout) {
  const std::string folder = index_folder(root);
  TENON_TRY(const std::vector<Entry> entries, list_files(folder));
  bool damaged = false;
  for (const Entry& e : entries) {
    if (!number_of(e.name)) {
      layout.notes.push_back(fmt::format("ignoring {}/{}: no index file", folder, e.name));
      continue;
    }
    if (layout.index_file_bytes == 0) {
      layout.index_file_bytes = e.bytes;
    }
    damaged = damaged || (layout.rebuilds && e.bytes != layout.index_file_bytes);
    if (damaged || (e.bytes == 0 && &e == &entries.back())) {
      layout.empty_files.push_back(folder + "/" + e.name);
      continue;
    }
    if (e.bytes != layout.index_file_bytes || e.bytes <= 40) {
      return Error{Errc::kCorrupt,
                   fmt::format("{}/{} has {} bytes, but index files of {} bytes are expected; "
                               "delete the directory index (it is rebuilt) or {}",
                               folder,
                               e.name,
                               e.bytes,
                               layout.index_file_bytes,
                               kRemedy)};
    }
    layout.index_names.push_back(e.name);
  }
  return ok();
}

/// A DLedger broker keeps its messages elsewhere; opening it as empty would hide them.
Result<> refuse_dledger(const std::string& root, const Layout& layout) {
  if (!layout.log_bases.empty()) {
    return ok();
  }
  return for_each_in(root, [&](const std::string& name, const struct stat&) -> Result<> {
    if (!name.starts_with("dledger-")) {
      return ok();
    }
    const std::string folder = root + "/" + name;
    TENON_TRY(const std::vector<Entry> data, list_files(folder + "/data"));
    if (!data.empty()) {
      return Error{Errc::kIncompatible,
                   fmt::format("{} holds the log of a DLedger broker; tenon store import-dledger "
                               "makes a directory of it that can be served",
                               folder)};
    }
    return ok();
  });
}

/// Compacted topics of 5.x have a second log, which outlives the commit log (spec: store §21).
Result<> note_compacted_topics(const std::string& root, Layout& layout) {
  const std::string folder = root + "/compaction/compactionLog";
  return for_each_in(folder, [&](const std::string& topic, const struct stat&) -> Result<> {
    layout.warnings.push_back(
        fmt::format("{}/{} is neither read nor written: the topic is served from "
                    "the commit log alone, without compaction",
                    folder,
                    topic));
    return ok();
  });
}

/// A log outside of the root: a disk that is not mounted must not look like a log without messages,
/// which makes the queues start at 0, and of two logs none may be forgotten.
Result<> check_log_folders(const Options& options, const Layout& layout) {
  const std::string usual = log_folder(options.root);
  const std::vector<std::string> folders = options.log_folders.all();
  if (folders == std::vector<std::string>{usual}) {
    return ok();
  }
  TENON_TRY(const std::vector<Entry> also, list_files(usual));
  std::error_code ec;
  const bool known = std::any_of(folders.begin(), folders.end(), [&](const std::string& folder) {
    return fs::equivalent(usual, folder, ec);
  });
  if (!also.empty() && !known) {
    return Error{
        Errc::kIncompatible,
        fmt::format(
            "commitlog_folder is {}, but {} has files too; leave the files of one log in one of "
            "the two directories, or name both, and start again; nothing was changed",
            fmt::join(folders, ","),
            usual)};
  }
  for (const std::string& folder : folders) {
    if (!layout.queues.empty() && !fs::is_directory(folder, ec)) {
      return Error{Errc::kNotFound,
                   fmt::format("{} (commitlog_folder) is not a directory, but {} has consume "
                               "queues: is its disk mounted? Nothing was changed",
                               folder,
                               options.root)};
    }
  }
  return ok();
}

}  // namespace

std::uint64_t find_log_file_bytes(const Options& options) {
  std::uint64_t largest = 0;  // one may be cut short
  for (const std::string& folder : options.log_folders.all()) {
    const auto entries = list_files(folder);
    for (const Entry& entry : entries ? entries.value() : std::vector<Entry>{}) {
      if (store_format::base_of_name(entry.name)) {
        largest = std::max(largest, entry.bytes);
      }
    }
  }
  return largest > 0 ? largest : options.log_file_bytes;
}

Result<Layout> scan_layout(const Options& options, const store_format::Manifest* manifest) {
  Layout layout;
  std::error_code ec;
  if (manifest != nullptr) {
    const auto has = [&](const char* folder) { return fs::exists(options.root + folder, ec); };
    layout.rebuilds = true;
    layout.queue_file_bytes = has("/consumequeue") ? manifest->queue_file_bytes : 0;
    layout.ext_file_bytes = has("/consumequeue_ext") ? manifest->ext_file_bytes : 0;
    layout.batch_file_bytes = manifest->batch_file_bytes;
    layout.index_file_bytes = manifest->index_file_bytes;
  }
  if (fs::exists(options.root, ec) && !fs::is_directory(options.root, ec)) {
    return Error{Errc::kInvalid, fmt::format("store root {} is not a directory", options.root)};
  }
  const std::vector<std::string> log_folders = options.log_folders.all();
  TENON_TRY(scan_queues(options.root, layout));
  TENON_TRY(scan_batch_queues(options.root, layout));
  TENON_TRY(check_log_folders(options, layout));
  TENON_TRY(scan_log(log_folders, layout));
  TENON_TRY(scan_index(options.root, layout));
  TENON_TRY(refuse_dledger(options.root, layout));
  TENON_TRY(note_compacted_topics(options.root, layout));
  layout.abort = fs::exists(options.root + "/abort", ec);
  layout.has_lock_file = fs::exists(options.root + "/lock", ec);

  const auto settle = [&](std::uint64_t& found, std::uint64_t wanted, std::string_view what) {
    if (found == 0) {
      found = wanted;
    } else if (found != wanted) {
      layout.notes.push_back(fmt::format(
          "{} files of this store have {} bytes, not {} as configured: keeping the size",
          what,
          found,
          wanted));
    }
  };
  settle(layout.log_file_bytes, options.log_file_bytes, "commit log");
  settle(layout.queue_file_bytes, options.queue_file_bytes, "consume queue");
  settle(layout.ext_file_bytes, options.ext_file_bytes, "consume queue extension");
  return layout;
}

}  // namespace tenon::store_file

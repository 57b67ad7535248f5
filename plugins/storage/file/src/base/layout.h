// What lies in a store folder, looked at without changing anything: names and sizes of all files,
// each checked (spec: store §1, §25).
#pragma once

#include "base/options.h"

#include "tenon/base/result.h"
#include "tenon/store_format/manifest.h"
#include "tenon/store_format/names.h"

#include <cstdint>
#include <string>
#include <vector>

namespace tenon::store_file {

struct QueueFolder {
  std::string topic{};
  std::uint32_t id = 0;
  std::vector<std::uint64_t> bases{};      ///< ascending, without holes
  std::vector<std::uint64_t> ext_bases{};  ///< of its extension
};

struct Layout {
  std::uint64_t log_file_bytes = 0;
  std::uint64_t queue_file_bytes = 0;
  std::uint64_t ext_file_bytes = 0;
  std::uint64_t batch_file_bytes = 0;
  store_format::TopicNames batch_topics{};  ///< with files or without
  std::vector<std::uint64_t> log_bases{};   ///< ascending, without holes
  std::vector<std::string> log_places{};    ///< the folder of each
  std::vector<QueueFolder> queues{};
  std::vector<std::string> index_names{};  ///< ascending
  std::uint64_t index_file_bytes = 0;      ///< 0 without files
  std::vector<std::string>
      empty_files{};      ///< left by a crash between two calls, or damaged: to be removed
  bool rebuilds = false;  ///< there is a manifest
  bool abort = false;
  bool has_lock_file = false;
  std::vector<std::string> notes{};  ///< lines for the log
  std::vector<std::string> warnings{};
};

using store_format::ext_folder;
using store_format::index_folder;
using store_format::log_folder;
using store_format::queue_folder;
using store_format::QueueType;

/// Reads the folder. File sizes come from the existing files, else from the options.
/// @return kCorrupt for a foreign or damaged file, kIncompatible for a store of another kind; the
/// text names the file and what to do. Nothing is changed.
/// @param manifest  knows the sizes of derived files, so that damaged ones are left out to be rebuilt
Result<Layout> scan_layout(const Options& options,
                           const store_format::Manifest* manifest = nullptr);
/// The size of the log's files as scan_layout() will find it, by a look at the log's folders alone.
std::uint64_t find_log_file_bytes(const Options& options);

}  // namespace tenon::store_file

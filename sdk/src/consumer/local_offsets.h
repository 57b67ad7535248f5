// Offsets of a broadcasting consumer in a local file, in Java's form (spec: client §5.4).
#pragma once

#include "tenon/proto/bodies_admin.h"
#include "tenon/sdk/message.h"
#include "tenon/sdk/result.h"

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::sdk::detail {

using OffsetMap = std::map<Queue, std::int64_t>;

/// <root>/<client id>/<group>/offsets.json with a .bak beside it. Thread: any.
class LocalOffsets {
 public:
  LocalOffsets(std::string root, std::string_view client_id, std::string_view group);
  /// Reads the file, or the backup if the file is missing or broken. Without both, it reads those that
  /// the same instance wrote last under another IP address; none of these: empty.
  Result<void> load();
  std::optional<std::int64_t> get(const Queue& queue) const;
  /// Whether load() has found an offset of the topic.
  bool loaded_topic(const std::string& topic) const;
  /// Merges and writes. Survives a crash between its steps, and a power failure afterwards.
  Result<void> save(const OffsetMap& offsets);

 private:
  std::string path_of(std::string_view client_id) const;
  std::string latest_path() const;

  const std::string root_;
  const std::string client_id_;
  const std::string group_;
  mutable std::mutex mutex_;
  proto::QueueOffsets offsets_;
  std::set<std::string> loaded_topics_;
  std::string saved_;  ///< the last text written, so that an idle consumer syncs nothing
};

}  // namespace tenon::sdk::detail

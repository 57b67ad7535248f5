#include "consumer/local_offsets.h"

#include "client/errors.h"

#include "tenon/base/file.h"

#include <algorithm>
#include <filesystem>

namespace tenon::sdk::detail {
namespace {

/// A client id without its IP address.
std::string_view instance_of(std::string_view client_id) {
  return client_id.substr(std::min(client_id.find('@'), client_id.size()));
}

/// Of the file, or else of its backup.
std::optional<std::filesystem::file_time_type> written_at(const std::string& path) {
  for (const std::string& one : {path, path + ".bak"}) {
    std::error_code error;
    if (const auto time = std::filesystem::last_write_time(one, error); !error) {
      return time;
    }
  }
  return std::nullopt;
}

}  // namespace

LocalOffsets::LocalOffsets(std::string root, std::string_view client_id, std::string_view group)
    : root_(std::move(root)),
      client_id_(client_id),
      group_(group) {}

std::string LocalOffsets::path_of(std::string_view client_id) const {
  return root_ + "/" + std::string(client_id) + "/" + group_ + "/offsets.json";
}

/// Trap: our own file wins over a later one, which may be that of another host with the same
/// directory, and ahead of us.
std::string LocalOffsets::latest_path() const {
  std::string latest = path_of(client_id_);
  if (written_at(latest)) {
    return latest;
  }
  std::optional<std::filesystem::file_time_type> latest_time;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(root_, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::string id = entry->path().filename();
    if (instance_of(id) != instance_of(client_id_)) {
      continue;
    }
    if (const auto time = written_at(path_of(id)); time > latest_time) {
      latest_time = time;
      latest = path_of(id);
    }
  }
  return latest;
}

Result<void> LocalOffsets::load() {
  const std::scoped_lock lock(mutex_);
  const std::string file = latest_path();
  for (const std::string& path : {file, file + ".bak"}) {
    const auto text = read_whole_file(path);
    if (!text || text.value().empty()) {
      continue;
    }
    auto decoded = proto::decode_local_offsets(text.value());
    if (decoded.has_value()) {
      offsets_ = std::move(decoded).value();
      for (const auto& [queue, offset] : offsets_) {
        loaded_topics_.insert(queue.topic);
      }
      return {};
    }
    if (path != file) {
      return make_error(Errc::kInvalidArgument,
                        "neither " + file + " nor its .bak can be read; remove both to start over");
    }
  }
  return {};
}

std::optional<std::int64_t> LocalOffsets::get(const Queue& queue) const {
  const std::scoped_lock lock(mutex_);
  const auto it = offsets_.find({queue.topic, queue.broker, queue.id});
  return it == offsets_.end() ? std::nullopt : std::optional(it->second);
}

bool LocalOffsets::loaded_topic(const std::string& topic) const {
  const std::scoped_lock lock(mutex_);
  return loaded_topics_.contains(topic);
}

Result<void> LocalOffsets::save(const OffsetMap& offsets) {
  const std::scoped_lock lock(mutex_);
  for (const auto& [queue, offset] : offsets) {
    offsets_[{queue.topic, queue.broker, queue.id}] = offset;
  }
  std::string text = proto::encode_local_offsets(offsets_);
  if (text == saved_) {
    return {};
  }
  saved_.clear();
  const auto written =
      replace_file(path_of(client_id_), text, {.make_directory = true, .keep_backup = true});
  if (!written) {
    return make_error(Errc::kInternal, "cannot " + written.error().detail);
  }
  saved_ = std::move(text);
  return {};
}

}  // namespace tenon::sdk::detail

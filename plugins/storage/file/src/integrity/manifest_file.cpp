#include "integrity/manifest_file.h"

#include "queue/file_sums.h"

#include <functional>
#include <utility>

namespace tenon::store_file {

std::optional<std::uint32_t> log_crc_before(CommitLog& log, std::uint64_t position) {
  const FilePin file = position > 0 ? log.files().pin(position - 1) : FilePin{};
  if (!file) {
    return std::nullopt;
  }
  const std::uint64_t from = store_format::log_crc_begin(position, log.file_bytes());
  const auto crc = crc_of_file(file->path(), from - file->base(), position - file->base(), 0);
  return crc ? std::optional(crc.value()) : std::nullopt;
}

void ManifestFile::open(Manifest blank, std::uint64_t position) {
  blank_ = std::move(blank);
  opened_position_ = position;
  queues_are_short_ = false;
  const std::scoped_lock lock(mutex_);
  written_hash_ = 0;
}

Result<> ManifestFile::write(const Manifest& manifest, std::uint64_t withdrawals_at_draft) {
  const std::string bytes = encode_manifest(manifest);
  const std::scoped_lock lock(mutex_);
  const std::size_t hash = std::hash<std::string>{}(bytes);
  if (withdrawals_at_draft == withdrawals_.load() && hash != written_hash_) {
    TENON_TRY(replace_durably(store_format::manifest_path(options_.root), bytes));
    written_hash_ = hash;
  }
  return ok();
}

Result<> ManifestFile::withdraw() {
  const std::scoped_lock lock(mutex_);
  ++withdrawals_;
  written_hash_ = 0;
  opened_position_ = 0;
  due_ = true;
  return remove_durably(store_format::manifest_path(options_.root));
}

}  // namespace tenon::store_file

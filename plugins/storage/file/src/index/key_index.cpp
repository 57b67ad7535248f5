#include "index/key_index.h"

#include "tenon/store/record.h"
#include "tenon/store_format/names.h"

#include <fmt/format.h>

#include <algorithm>
#include <cerrno>

namespace tenon::store_file {

Result<IndexShape> KeyIndex::find_shape(const std::string& folder,
                                        const std::vector<std::string>& names,
                                        std::uint64_t file_bytes,
                                        IndexShape configured) {
  if (names.empty()) {
    return configured;
  }
  MappedFile file(folder + "/" + names.front(), 0, file_bytes);
  TENON_TRY(file.map(false));
  if (const auto shape = store_format::find_index_shape(
          {file.data(), static_cast<std::size_t>(file.bytes())}, configured)) {
    return *shape;
  }
  return Error{Errc::kIncompatible,
               fmt::format("{} has {} bytes, which index_slots = {} and index_items = {} do not "
                           "give; set the options to maxHashSlotNum and maxIndexNum of the broker "
                           "that wrote it, or delete the directory index (it is rebuilt)",
                           file.path(),
                           file_bytes,
                           configured.slots,
                           configured.items)};
}

/// Takes the file back to the mark, if it is the one that was marked.
bool KeyIndex::resume(IndexFile& file, const IndexMark& mark) const {
  if (mark.header.next_item <= 1 || file.header().begin_phys != mark.header.begin_phys) {
    return false;
  }
  const auto returned = file.return_to(mark);
  if (!returned) {
    host_.log(LogLevel::kWarn,
              "an index file cannot be resumed file={}: {}",
              file.path(),
              returned.error().detail);
  }
  return static_cast<bool>(returned);
}

Result<bool> KeyIndex::load(std::string folder,
                            IndexShape shape,
                            const std::vector<std::string>& names,
                            bool crashed,
                            std::span<const store_format::ManifestIndexFile> listed,
                            const std::optional<IndexMark>& mark) {
  const std::scoped_lock lock(mutex_);
  folder_ = std::move(folder);
  shape_ = shape;
  files_.clear();
  count_ = files_.size();
  bool resumed = false;
  for (const std::string& name : names) {
    auto file = std::make_unique<IndexFile>(folder_ + "/" + name, shape_);
    const auto opened = file->open();
    if (!opened && opened.error().code != Errc::kCorrupt) {
      return opened.error();
    }
    if (!opened || file->is_empty() || (!listed.empty() && name > listed.front().name)) {
      break;
    }
    bool whole = !crashed || (file->is_full() && !listed.empty());
    if (whole && !listed.empty() && name == listed.front().name) {
      TENON_TRY(const std::uint32_t crc, file->checksum());
      whole = crc == listed.front().crc;
      listed = listed.subspan(1);
    }
    resumed = !whole && mark && resume(*file, *mark);
    if (whole || resumed) {
      files_.push_back(std::move(file));
      count_ = files_.size();
    }
    if (!whole) {
      break;
    }
  }
  // The index grows at its end only, so the later files go too. Newest first: a crash leaves no hole.
  for (std::size_t n = names.size(); n > files_.size(); --n) {
    const std::string path = folder_ + "/" + names[n - 1];
    host_.log(LogLevel::kInfo, "index file is rebuilt file={}", path);
    TENON_TRY(remove_durably(path));
  }
  return resumed || (files_.empty() && mark && mark->header.next_item <= 1);
}

std::shared_ptr<const IndexFile> KeyIndex::newest_file() const {
  const std::scoped_lock lock(mutex_);
  return files_.empty() ? nullptr : files_.back();
}

Result<std::vector<store_format::ManifestIndexFile>> KeyIndex::describe(std::uint64_t synced) {
  std::vector<store_format::ManifestIndexFile> listed;
  const std::scoped_lock lock(mutex_);
  for (const auto& file : files_) {
    if (synced != TENON_NO_LIMIT && (file == files_.back() || file->header().end_phys > synced)) {
      break;
    }
    TENON_TRY(const std::uint32_t crc, file->checksum());
    listed.push_back({file->path().substr(folder_.size() + 1), file->header().end_phys, crc});
  }
  return listed;
}

std::uint64_t KeyIndex::last_phys() const {
  const std::scoped_lock lock(mutex_);
  return files_.empty() ? 0 : files_.back()->header().end_phys;
}

bool KeyIndex::ends_full() const {
  const std::scoped_lock lock(mutex_);
  return !files_.empty() && files_.back()->is_full();
}

KeyIndex::LastUpdate KeyIndex::last_update() const {
  const std::scoped_lock lock(mutex_);
  if (files_.empty()) {
    return {};
  }
  return {files_.back()->header().end_ms, files_.back()->header().end_phys};
}

/// Always behind the newest file, also when the clock or the time zone went back.
std::string KeyIndex::new_name() const {
  const std::string last = files_.empty() ? std::string() : files_.back()->path();
  return store_format::index_name_of(host_.wall_ms(), last.substr(last.rfind('/') + 1));
}

Result<> KeyIndex::add_file(Files& completed) {
  if (files_.empty()) {
    TENON_TRY(make_directories(folder_));
  }
  auto file = std::make_unique<IndexFile>(folder_ + "/" + new_name(), shape_);
  const IndexHeader* before = files_.empty() ? nullptr : &files_.back()->header();
  if (auto created = file->create(before); !created) {
    static_cast<void>(io().unlink(file->path().c_str()));
    return created.error();
  }
  if (before != nullptr) {
    completed.push_back(files_.back());
  }
  files_.push_back(std::move(file));
  count_ = files_.size();
  return ok();
}

void KeyIndex::collect(const proto::MessageView& record, KeyGroup& group) {
  const std::size_t first = group.hashes.size();
  const store::KeyHasher hasher(record.topic);
  store::for_each_index_key(record,
                            [&](std::string_view key) { group.hashes.push_back(hasher(key)); });
  group.add_record(
      static_cast<std::uint64_t>(record.phys_offset), record.store_ms, group.hashes.size() - first);
}

/// The usual case: all records are new, and the newest file has room for their keys.
bool KeyIndex::add_at_once(const KeyGroup& group) {
  constexpr std::size_t kLookAhead = 16;
  if (files_.empty() || group.records.empty()) {
    return false;
  }
  IndexFile& file = *files_.back();
  const std::span<const std::int32_t> hashes = group.hashes;
  if (group.records.front().phys <= file.header().end_phys || !file.reserve(hashes.size())) {
    return false;
  }
  for (const std::int32_t hash : hashes.first(std::min(kLookAhead, hashes.size()))) {
    file.prefetch(hash);
  }
  for (const KeyGroup::Record& record : group.records) {
    for (std::size_t i = record.first; i < record.first + record.count; ++i) {
      if (i + kLookAhead < hashes.size()) {
        file.prefetch(hashes[i + kLookAhead]);
      }
      file.insert_reserved(hashes[i], record.phys, record.store_ms);
    }
  }
  file.write_header();
  return true;
}

Result<> KeyIndex::insert(KeyGroup& group) {
  Files completed;
  Result<> result = ok();
  {
    const std::scoped_lock lock(mutex_);
    auto next = add_at_once(group) ? group.records.end() : group.records.begin();
    for (; next != group.records.end(); ++next) {
      result =
          add_keys(*next, std::span(group.hashes).subspan(next->first, next->count), completed);
      if (!result) {
        break;
      }
    }
    group.records.erase(group.records.begin(), next);
  }
  for (const auto& file : completed) {
    on_complete(*file);
  }
  return result;
}

Result<> KeyIndex::add_keys(const KeyGroup::Record& record,
                            std::span<const std::int32_t> hashes,
                            Files& completed) {
  const std::uint64_t phys = record.phys;
  if (!files_.empty() && !files_.back()->is_empty()) {
    if (phys <= files_.back()->header().end_phys) {
      return ok();
    }
  }
  Result<> result = ok();
  std::uint32_t added = 0;
  const auto before = files_.size();
  for (auto hash = hashes.begin(); result && hash != hashes.end(); ++hash) {
    if (files_.empty() || files_.back()->is_full()) {
      result = add_file(completed);
    }
    if (result) {
      result = files_.back()->insert(*hash, phys, record.store_ms);
      added += result ? 1 : 0;
    }
  }
  if (!result && added > 0 && files_.size() == before) {
    static_cast<void>(
        files_.back()->cut(phys));  // all keys of a record or none, so that it can be tried again
  }
  return result;
}

std::vector<std::uint64_t> KeyIndex::query(std::string_view topic,
                                           std::string_view key,
                                           std::int64_t begin_ms,
                                           std::int64_t end_ms,
                                           std::size_t max) const {
  const std::int32_t hash = store::key_hash(topic, key);
  std::vector<std::uint64_t> hits;
  const std::scoped_lock lock(mutex_);
  for (auto it = files_.rbegin(); it != files_.rend() && hits.size() < max; ++it) {
    const IndexFile& file = **it;
    if (file.overlaps(begin_ms, end_ms)) {
      file.search(hash, begin_ms, end_ms, [&](std::uint64_t phys) {
        hits.push_back(phys);
        return hits.size() < max;
      });
    }
    if (file.header().begin_ms < begin_ms - IndexFile::kClockStepMs) {
      break;
    }
  }
  return hits;
}

bool KeyIndex::cut(std::uint64_t phys) {
  const std::scoped_lock lock(mutex_);
  links_ = {};
  bool changed = false;
  while (!files_.empty()) {
    changed = files_.back()->cut(phys) || changed;
    if (!files_.back()->is_empty()) {
      break;
    }
    static_cast<void>(io().unlink(files_.back()->path().c_str()));
    files_.pop_back();
    count_ = files_.size();
    changed = true;
  }
  return changed;
}

std::uint32_t KeyIndex::remove_expired(std::uint64_t log_min) {
  Files gone;  // destroyed after the lock
  const std::scoped_lock lock(mutex_);
  while (files_.size() > 1 && files_.front()->header().end_phys < log_min) {
    static_cast<void>(io().unlink(files_.front()->path().c_str()));
    gone.push_back(std::move(files_.front()));
    files_.erase(files_.begin());
    count_ = files_.size();
  }
  return static_cast<std::uint32_t>(gone.size());
}

void KeyIndex::clear(bool delete_files) {
  const std::scoped_lock lock(mutex_);
  for (const auto& file : files_) {
    if (delete_files) {
      static_cast<void>(io().unlink(file->path().c_str()));
    }
  }
  files_.clear();
  count_ = files_.size();
  links_ = {};
}

Result<> KeyIndex::sync() const {
  if (const auto file = newest_file()) {
    TENON_TRY(file->sync());
  }
  // Trap: a file that was cut off and comes back would be taken for the end of the index.
  auto named = sync_directory(folder_);
  return !named && named.error().os_errno == ENOENT ? ok() : named;  // made with the first key
}

void KeyIndex::forget_pages() const {
  const std::scoped_lock lock(mutex_);
  for (const auto& file : files_) {
    file->forget_items();
  }
}

}  // namespace tenon::store_file

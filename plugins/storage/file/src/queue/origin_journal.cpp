#include "queue/origin_journal.h"

#include "base/io.h"

#include <cerrno>
#include <cstdio>
#include <utility>

#include <fcntl.h>

namespace tenon::store_file {

namespace {

/// So many outdated entries are no reason to write the file anew.
constexpr std::size_t kOutdatedOriginsMin = 256;

}  // namespace

void OriginJournal::open(const std::string& root, store_format::OriginsFile file) {
  const std::scoped_lock writing(file_mutex_);
  const std::scoped_lock lock(mutex_);
  root_ = root;
  origins_ = std::move(file.origins);
  highest_.store(origins_.highest(), std::memory_order_release);
  file_bytes_ = file.bytes;
  entries_ = unfolded_ = file.entries;
  outdated_ = file.damaged_bytes > 0;
  pending_.clear();
}

void OriginJournal::add(std::string_view topic, std::uint32_t queue_id, QueueOrigin origin) {
  const std::scoped_lock lock(mutex_);
  store_format::append_origin_entry(pending_, topic, queue_id, origin);
  ++entries_;
  ++unfolded_;
  origins_.add(topic, queue_id, origin);
  highest_.store(origins_.highest(), std::memory_order_release);
}

void OriginJournal::note_searched(std::string_view name) {
  const std::scoped_lock lock(mutex_);
  origins_.add(name, 0, {0, 1});
  noted_ = true;
}

void OriginJournal::replace(std::string_view topic, std::uint64_t deleted_at) {
  const std::scoped_lock lock(mutex_);
  origins_.replace(topic, deleted_at);
  outdated_ = true;
}

void OriginJournal::add_reused_zero(std::uint64_t phys) {
  if (!reuses_zero(phys)) {
    add(store_format::reused_zero_topic(phys), 0, {phys + 1, 0});
  }
}

bool OriginJournal::reuses_zero(std::uint64_t phys) const {
  const std::scoped_lock lock(mutex_);
  return origins_.reuses_zero(phys);
}

void OriginJournal::delete_other_lmqs(std::uint64_t phys,
                                      std::span<const std::string_view> spared) {
  const std::scoped_lock lock(mutex_);
  origins_.delete_other_lmqs(phys, spared);
  highest_.store(origins_.highest(), std::memory_order_release);
  unfolded_ = 0;
  outdated_ = true;
}

std::size_t OriginJournal::unfolded() const {
  const std::scoped_lock lock(mutex_);
  return unfolded_;
}

Result<> OriginJournal::follow_end(std::uint64_t end) {
  {
    const std::scoped_lock lock(mutex_);
    if (!origins_.follow_end(end)) {
      return ok();
    }
    outdated_ = true;
    highest_.store(origins_.highest(), std::memory_order_release);
  }
  return commit();
}

void OriginJournal::remove_expired(std::uint64_t log_min) {
  const std::scoped_lock lock(mutex_);
  outdated_ = origins_.remove_expired(log_min) || outdated_;
}

void OriginJournal::clear() {
  const std::scoped_lock lock(mutex_);
  outdated_ = outdated_ || entries_ > 0;
  origins_ = {};
  highest_.store(0, std::memory_order_release);
}

Result<> OriginJournal::commit() {
  const std::scoped_lock writing(file_mutex_);
  std::unique_lock lock(mutex_);
  const bool needed = !pending_.empty() || outdated_;
  if (!needed && !noted_) {
    return ok();
  }
  std::string bytes = std::exchange(pending_, {});
  const bool anew = outdated_ || noted_ || file_bytes_ == 0 ||
                    entries_ > 2 * origins_.size() + kOutdatedOriginsMin;
  outdated_ = noted_ = false;
  if (anew) {
    bytes = origins_.encode();
    entries_ = origins_.size();
    file_bytes_ = 0;
  }
  lock.unlock();
  auto written = anew ? replace_durably(store_format::origins_path(root_), bytes)
                      : write_durably(store_format::origins_path(root_), 0, file_bytes_, bytes);
  file_bytes_ += bytes.size();
  if (!written) {
    lock.lock();
    (needed ? outdated_ : noted_) = true;  // nobody knows what the file has
  }
  return needed ? written : ok();
}

std::optional<QueueOrigin> OriginJournal::find(std::string_view topic,
                                               std::uint32_t queue_id) const {
  const std::scoped_lock lock(mutex_);
  return origins_.find(topic, queue_id);
}

store_format::QueueOrigins OriginJournal::snapshot() const {
  const std::scoped_lock lock(mutex_);
  return origins_;
}

}  // namespace tenon::store_file

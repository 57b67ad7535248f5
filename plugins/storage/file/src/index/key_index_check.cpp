// The key index has no checksums. Its items are compared with the log, and its links with its items.
#include "index/key_index.h"

#include "tenon/store/record.h"

#include <algorithm>

namespace tenon::store_file {

namespace {
constexpr std::uint32_t kLinksPerStep = 16'384;

/// The first item at or after phys. @param hint  mostly that one
std::uint32_t first_item_from(const IndexFile& file, std::uint64_t phys, std::uint32_t hint) {
  std::uint32_t low = 1;
  std::uint32_t high = file.header().next_item;
  if (hint > low && hint < high && file.load_item(hint - 1).phys < phys &&
      file.load_item(hint).phys >= phys) {
    return hint;
  }
  while (low < high) {
    const std::uint32_t middle = low + (high - low) / 2;
    if (file.load_item(middle).phys < phys) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

bool is_item_of(const IndexFile& file,
                std::uint32_t n,
                std::int32_t hash,
                const proto::MessageView& m) {
  const IndexHeader& header = file.header();
  if (n >= header.next_item) {
    return false;
  }
  const IndexItem item = file.load_item(n);
  const bool is_last = n + 1 == header.next_item;
  return item.hash == hash && item.phys == static_cast<std::uint64_t>(m.phys_offset) &&
         (n == 1 ? header.begin_ms == m.store_ms && item.seconds >= 0
                 : item.seconds == store_format::index_seconds(header.begin_ms, m.store_ms)) &&
         (!is_last || (header.end_phys == item.phys && header.end_ms > m.store_ms - 1000));
}
}  // namespace

std::optional<std::string> KeyIndex::file_that_lacks(const proto::MessageView& record) {
  const auto phys = static_cast<std::uint64_t>(record.phys_offset);
  const std::scoped_lock lock(mutex_);
  if (files_.empty() || phys < files_.front()->header().begin_phys) {
    bool has_key = false;
    store::for_each_own_key(record, [&](std::string_view) { has_key = true; });
    return has_key ? std::optional(folder_) : std::nullopt;  // sorts before all its files
  }
  if (phys == files_.front()->header().begin_phys) {
    return std::nullopt;  // some of its keys may have expired with their file
  }
  auto file = std::find_if(files_.begin(), files_.end() - 1, [phys](const auto& one) {
    return one->header().end_phys >= phys;
  });
  std::optional<std::string> lacking;
  bool found = false;
  const auto check = [&](std::string_view key) {
    if (!std::exchange(found, true)) {
      checked_item_ = first_item_from(**file, phys, checked_item_);
    }
    const std::string& first_path = (*file)->path();
    if (checked_item_ >= (*file)->header().next_item && file + 1 != files_.end()) {
      ++file;
      checked_item_ = 1;
    }
    const std::int32_t hash = store::key_hash(record.topic, key);
    if (!is_item_of(**file, checked_item_++, hash, record) && !lacking) {
      lacking = first_path;
    }
  };
  store::for_each_own_key(record, check);
  // The keys within an inner batch are missing from an index that RocketMQ has written.
  const std::uint32_t next = found ? checked_item_ : first_item_from(**file, phys, checked_item_);
  if (next < (*file)->header().next_item && (*file)->load_item(next).phys == phys) {
    store::for_each_inner_key(record, check);
  }
  return lacking;
}

KeyIndex::LinksChecked KeyIndex::check_links() {
  const std::scoped_lock lock(mutex_);
  const auto it =
      std::ranges::find_if(files_, [this](const auto& one) { return one->path() >= links_.path; });
  if (it == files_.end()) {
    links_ = {};
    return {};
  }
  const IndexFile& file = **it;
  if (links_.path != file.path() || links_.newest.empty()) {
    links_ = {.path = file.path(), .newest = std::vector<std::uint32_t>(shape_.slots)};
  }
  bool sound = true;
  const std::uint32_t end = file.header().next_item;
  const std::uint32_t stop = std::min(end, links_.item + kLinksPerStep);
  const std::uint64_t bytes =
      (stop - std::min(stop, links_.item) + 1) * store_format::kIndexItemBytes;
  for (; links_.item < stop; ++links_.item) {
    const IndexItem item = file.load_item(links_.item);
    sound = std::exchange(links_.newest[shape_.slot_of(item.hash)], links_.item) == item.previous &&
            sound;
  }
  const std::uint32_t slots_stop = std::min(shape_.slots, links_.slot + 4 * kLinksPerStep);
  for (; stop == end && links_.slot < slots_stop; ++links_.slot) {
    sound = sound && file.load_slot(links_.slot) == links_.newest[links_.slot];
  }
  if (!sound || links_.slot == shape_.slots) {
    links_ = {.path = file.path() + "+"};  // sorts before the next name
  }
  return {bytes, sound ? std::nullopt : std::optional(file.path())};
}

void KeyIndex::remove_from(const std::string& path) {
  Files gone;  // destroyed after the lock
  const std::scoped_lock lock(mutex_);
  while (!files_.empty() && files_.back()->path() >= path) {
    static_cast<void>(io().unlink(files_.back()->path().c_str()));
    gone.push_back(std::move(files_.back()));
    files_.pop_back();
    count_ = files_.size();
  }
  links_ = {};
}

}  // namespace tenon::store_file

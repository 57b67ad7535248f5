#include "index/index_file.h"

#include "queue/file_sums.h"

#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kAllocateStep = 1u << 20;
constexpr std::uint64_t kSyncStep = 256u << 10;
}  // namespace

Result<> IndexFile::open() {
  TENON_TRY(file_.map(false));
  header_ = store_format::load_index_header(file_.data());
  if (header_.next_item > shape_.items) {
    return Error{
        Errc::kCorrupt,
        fmt::format("{} counts {} entries, {} fit", path(), header_.next_item, shape_.items)};
  }
  allocated_ = 0;
  return ok();
}

Result<> IndexFile::create(const IndexHeader* after) {
  TENON_TRY(file_.map(true));
  // The slots are written at random: without blocks a full disk would be a SIGBUS.
  TENON_TRY(file_.allocate(0, 40 + 4ull * shape_.slots));
  header_ = store_format::first_index_header(after);
  write_header();
  return ok();
}

std::uint32_t IndexFile::load_slot(std::uint32_t slot) const noexcept {
  const auto value = load_be<std::uint32_t>(slot_at(slot));
  return value < header_.next_item ? value : 0;
}

Result<> IndexFile::reserve(std::size_t entries) {
  const std::uint64_t next = shape_.item_at(header_.next_item);
  const std::uint64_t stop = next + entries * store_format::kIndexItemBytes;
  if (stop > file_.bytes()) {
    return Error{Errc::kLimit, "the index file is full"};
  }
  while (stop > allocated_) {
    const std::uint64_t from = allocated_ == 0 ? next : allocated_;
    TENON_TRY(file_.allocate(from, std::min(from + kAllocateStep, file_.bytes())));
    allocated_ = std::min(from + kAllocateStep, file_.bytes());
  }
  return ok();
}

Result<> IndexFile::insert(std::int32_t hash, std::uint64_t phys, std::int64_t store_ms) {
  TENON_TRY(reserve(1));
  store_format::add_index_item(file_.data(), shape_, header_, hash, phys, store_ms);
  return ok();
}

Result<std::uint32_t> IndexFile::checksum() {
  if (checksum_) {
    return *checksum_;
  }
  constexpr std::uint64_t kOfFullFile = 64u << 10;  // at each end: a start reads this of them all
  const std::uint64_t end = shape_.item_at(header_.next_item);
  const std::uint64_t head = is_full() ? std::min(end, kOfFullFile) : shape_.item_at(0);
  const std::uint64_t tail = std::min(end - head, is_full() ? kOfFullFile : kSummedBytes);
  TENON_TRY(std::uint32_t crc, crc_of_file(path(), 0, head, 0));
  TENON_TRY(crc, crc_of_file(path(), end - tail, end, crc));
  checksum_ = is_full() ? std::optional(crc) : std::nullopt;
  return crc;
}

Result<> IndexFile::return_to(const IndexMark& mark) {
  TENON_TRY(return_to_mark(file_, shape_, mark));
  header_ = mark.header;
  checksum_.reset();
  return ok();
}

/// Trap: keys dirty all slots, and a sync of the log would wait behind their 20 MB. So they go in
/// steps, unless the disk is too slow for so many.
Result<> IndexFile::sync() const {
  const auto hurry_at = std::chrono::steady_clock::now() + std::chrono::seconds(1);
  std::uint64_t from = 0;
  for (; from + kSyncStep <= shape_.item_at(0) && std::chrono::steady_clock::now() < hurry_at;
       from += kSyncStep) {
    TENON_TRY(file_.sync(from, from + kSyncStep));
  }
  return file_.sync(from, file_.bytes());
}

bool IndexFile::cut(std::uint64_t phys) {
  checksum_.reset();
  bool changed = false;
  while (header_.next_item > 1) {
    const std::uint32_t n = header_.next_item - 1;
    const IndexItem item = load_item(n);
    if (item.phys < phys) {
      break;
    }
    // The newest item of all is the newest of its chain: the slot goes back to the one before.
    store_be(slot_at(shape_.slot_of(item.hash)), item.previous);
    std::fill_n(item_at(n), 20, std::uint8_t{0});
    header_.used_slots -= item.previous == 0 && header_.used_slots > 0 ? 1 : 0;
    header_.next_item = n;
    changed = true;
  }
  if (!changed) {
    return false;
  }
  if (header_.next_item > 1) {
    const IndexItem last = load_item(header_.next_item - 1);
    header_.end_phys = last.phys;
    header_.end_ms = header_.begin_ms + std::int64_t{last.seconds} * 1000;
  } else {
    header_ = IndexHeader{};
  }
  write_header();
  return true;
}

void IndexFile::forget_items() const noexcept {
  const auto at = static_cast<std::uint64_t>(item_at(header_.next_item) - file_.data());
  file_.forget(40 + 4ull * shape_.slots, page_down(at));
}

}  // namespace tenon::store_file

#include "index/index_mark.h"

#include "queue/file_sums.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <span>
#include <utility>
#include <vector>

namespace tenon::store_file {

namespace {

/// Holds a copy of neighbouring slots of one file.
class SlotCopy {
 public:
  SlotCopy(const MappedFile& file, store_format::IndexShape shape, std::uint32_t next_item)
      : file_(file),
        shape_(shape),
        next_item_(next_item) {}

  /// Reads the slots, and takes back what the items from `next_item` on have done to them.
  Result<> load(std::uint32_t first, std::uint32_t count) {
    bytes_.resize(4 * std::size_t{count});
    TENON_TRY(read(shape_.slot_at(first), bytes_));
    const std::uint32_t end = std::min(newest_item(), shape_.items - 1) + 1;
    return for_each_item(next_item_, end, [&](std::uint32_t, const store_format::IndexItem& item) {
      const std::uint32_t i = shape_.slot_of(item.hash) - first;
      if (i < count && load_be<std::uint32_t>(slot(i)) >= next_item_) {
        store_be(slot(i), item.previous);
      }
    });
  }

  /// Derives all slots from the items before `next_item`.
  Result<> relink() {
    bytes_.assign(4 * std::size_t{shape_.slots}, 0);
    return for_each_item(1, next_item_, [&](std::uint32_t n, const store_format::IndexItem& item) {
      store_be(slot(shape_.slot_of(item.hash)), n);
    });
  }

  /// Writes the parts that differ. The copy has all slots.
  Result<> save() const {
    std::vector<std::uint8_t> stored;
    for (std::size_t at = 0; at < bytes_.size(); at += stored.size()) {
      stored.resize(std::min(kPageBytes, bytes_.size() - at));
      TENON_TRY(read(shape_.slot_at(0) + at, stored));
      if (std::memcmp(stored.data(), &bytes_[at], stored.size()) != 0) {
        TENON_TRY(write(shape_.slot_at(0) + at, {&bytes_[at], stored.size()}));
      }
    }
    return ok();
  }

  Result<> write(std::uint64_t at, std::span<const std::uint8_t> from) const {
    const ssize_t done = io().pwrite(file_.fd(), from.data(), from.size(), static_cast<off_t>(at));
    const int error = done < 0 ? errno : ENOSPC;
    return std::cmp_equal(done, from.size()) ? Result<>(ok())
                                             : os_error("write " + file_.path(), error);
  }

  Result<std::uint32_t> crc_of_newest_items() const {
    const std::uint64_t end = shape_.item_at(next_item_);
    return crc_of_file(file_.path(), end - std::min(end - shape_.item_at(1), kSummedBytes), end, 0);
  }

  std::uint32_t crc_after(std::uint32_t crc) const {
    return crc32(std::as_bytes(std::span(bytes_)), crc);
  }

 private:
  std::uint8_t* slot(std::size_t i) { return &bytes_[4 * i]; }

  std::uint32_t newest_item() const {
    std::uint32_t newest = 0;
    for (std::size_t at = 0; at < bytes_.size(); at += kPageBytes) {
      const std::span page(&bytes_[at], std::min(kPageBytes, bytes_.size() - at));
      for (std::size_t i = is_zero(page) ? page.size() : 0; i < page.size(); i += 4) {
        newest = std::max(newest, load_be<std::uint32_t>(&page[i]));
      }
    }
    return newest;
  }

  Result<> read(std::uint64_t at, std::span<std::uint8_t> into) const {
    const ssize_t got = io().pread(file_.fd(), into.data(), into.size(), static_cast<off_t>(at));
    const int error = got < 0 ? errno : EIO;
    return std::cmp_equal(got, into.size()) ? Result<>(ok())
                                            : os_error("read " + file_.path(), error);
  }

  template <class Visit>
  Result<> for_each_item(std::uint32_t n, std::uint32_t end, const Visit& visit) const {
    constexpr std::uint32_t kItemsPerRead = 4096;
    std::vector<std::uint8_t> items;
    while (n < end) {
      items.resize(std::min(end - n, kItemsPerRead) * store_format::kIndexItemBytes);
      TENON_TRY(read(shape_.item_at(n), items));
      for (std::size_t at = 0; at < items.size(); at += store_format::kIndexItemBytes) {
        visit(n++, store_format::load_index_item(&items[at]));
      }
    }
    return ok();
  }

  const MappedFile& file_;
  store_format::IndexShape shape_;
  std::uint32_t next_item_;
  std::vector<std::uint8_t> bytes_{};
};

}  // namespace

Result<std::uint32_t> index_crc_at(const MappedFile& file,
                                   store_format::IndexShape shape,
                                   std::uint32_t next_item) {
  constexpr std::uint32_t kSlotsPerStep = 1u << 17;  // All of them would take 20 MB of memory.
  SlotCopy slots(file, shape, next_item);
  TENON_TRY(std::uint32_t crc, slots.crc_of_newest_items());
  for (std::uint32_t first = 0; first < shape.slots; first += kSlotsPerStep) {
    TENON_TRY(slots.load(first, std::min(kSlotsPerStep, shape.slots - first)));
    crc = slots.crc_after(crc);
  }
  return crc;
}

Result<> return_to_mark(const MappedFile& file,
                        store_format::IndexShape shape,
                        const IndexMark& mark) {
  const std::uint32_t next_item = mark.header.next_item;
  if (next_item > shape.items) {
    return Error{Errc::kCorrupt, "the checkpoint counts more items than fit"};
  }
  SlotCopy slots(file, shape, next_item);
  TENON_TRY(const std::uint32_t crc, slots.crc_of_newest_items());
  // A power cut may have kept a slot and lost the item that it points to.
  if (!slots.load(0, shape.slots) || slots.crc_after(crc) != mark.crc) {
    TENON_TRY(slots.relink());
    if (slots.crc_after(crc) != mark.crc) {
      return Error{Errc::kCorrupt, "it differs from the checkpoint"};
    }
  }
  TENON_TRY(slots.save());
  std::array<std::uint8_t, store_format::kIndexHeaderBytes> header{};
  store_format::store_index_header(header.data(), mark.header);
  TENON_TRY(slots.write(0, header));
  return erase_range(file.fd(), file.data(), shape.item_at(next_item), file.bytes());
}

}  // namespace tenon::store_file

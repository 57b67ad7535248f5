#include "log/pending_sums.h"

#include <algorithm>
#include <cstring>

namespace tenon::store_file {

void PendingSums::add(std::uint64_t pos, std::span<const std::uint8_t> bytes) noexcept {
  const std::scoped_lock lock(mutex_);
  if (complete_from() == kNowhere) {
    complete_from_ = (pos + kBlockBytes - 1) / kBlockBytes * kBlockBytes;
  }
  while (!bytes.empty()) {
    const std::size_t before = pos % kBlockBytes;
    const std::size_t here = std::min(bytes.size(), kBlockBytes - before);
    if (here < kBlockBytes) {
      std::memcpy(&open_block_[before], bytes.data(), here);
    }
    if (before + here == kBlockBytes && pos >= complete_from()) {
      keep(pos - before, here == kBlockBytes ? bytes.data() : open_block_.data());
    }
    pos += here;
    bytes = bytes.subspan(here);
  }
}

void PendingSums::keep(std::uint64_t block, const std::uint8_t* bytes) noexcept {
  if (newest_ == nullptr || newest_->end() != block || newest_->count == newest_->crcs.size()) {
    if (free_ == nullptr && runs_touched_ == kRunsMax) {
      complete_from_ = block + kBlockBytes;
      return;
    }
    Run* const run = free_ != nullptr ? free_ : &runs_[runs_touched_++];
    free_ = free_ != nullptr ? free_->next : nullptr;
    *run = {.next = nullptr, .from = block, .count = 0, .crcs = {}};
    (newest_ == nullptr ? oldest_ : newest_->next) = run;
    newest_ = run;
  }
  newest_->crcs[newest_->count++] = BlockSum::of(bytes, kBlockBytes).crc;
}

void PendingSums::drop_before(std::uint64_t block) noexcept {
  while (oldest_ != nullptr && oldest_->end() <= block) {
    Run* const run = oldest_;
    oldest_ = run->next;
    run->next = free_;
    free_ = run;
  }
  newest_ = oldest_ == nullptr ? nullptr : newest_;
}

void PendingSums::take(std::uint64_t block, std::span<BlockSum> sums) noexcept {
  const std::scoped_lock lock(mutex_);
  drop_before(block);
  const std::uint64_t end = block + sums.size() * kBlockBytes;
  for (const Run* run = oldest_; run != nullptr && run->from < end; run = run->next) {
    for (std::uint64_t at = std::max(block, run->from); at < std::min(end, run->end());
         at += kBlockBytes) {
      sums[(at - block) / kBlockBytes] = {run->crcs[(at - run->from) / kBlockBytes], kBlockBytes};
    }
  }
}

void PendingSums::clear() noexcept {
  const std::scoped_lock lock(mutex_);
  drop_before(kNowhere);
  complete_from_ = kNowhere;
}

}  // namespace tenon::store_file

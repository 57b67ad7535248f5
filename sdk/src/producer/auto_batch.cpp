#include "producer/auto_batch.h"

#include "client/guarded_hook.h"

#include "tenon/base/endian.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::size_t kPooledBytesMax = std::size_t{4} << 20;
constexpr std::size_t kPrefetchBytesMax = 2048;

/// The memory of a pooled batch is in the cache of the thread that sent it, or in none. The next
/// message would wait for it at its first atomic operation.
template <class Vector>
[[gnu::always_inline]] inline void prefetch_spare(const Vector& vector,
                                                  std::size_t bytes) noexcept {
  constexpr std::size_t kLineBytes = 64;
  const auto* const spare = reinterpret_cast<const char*>(vector.data() + vector.size());
  const std::size_t stop =
      std::min(bytes + kLineBytes, (vector.capacity() - vector.size()) * sizeof vector[0]);
  for (std::size_t at = kLineBytes; at < stop; at += kLineBytes) {
    __builtin_prefetch(spare + at, 1);
  }
}

}  // namespace

// Trap: Java brokers 4.8.0 to 4.9.2 append the batch's properties to an entry's without a separator,
// so each entry ends in one.
void BatchPart::write_entry(char* at) const noexcept {
  at = proto::begin_batch_entry(at, flag, body, properties.size() + 1);
  *std::copy(properties.begin(), properties.end(), at) = proto::kPropertySeparator;
}

void AutoBatch::reserve(std::size_t count, std::size_t bytes) {
  members_.reserve(count);
  entries_.reserve(bytes);
}

void AutoBatch::add(const BatchPart& message, SendDone&& done) {
  Member& member = members_.emplace_back(std::move(done));
  member.counted_bytes = message.counted_bytes;
  member.at = static_cast<std::uint32_t>(entries_.size());
  member.body_bytes = static_cast<std::uint32_t>(message.body.size());
  member.flag = message.flag;
  member.properties_bytes = static_cast<std::uint16_t>(message.properties.size());
  std::memcpy(member.id.data(), message.id.data(), kMessageIdChars);
  counted_bytes_ += message.counted_bytes;
  entries_.resize(member.at + message.entry_bytes(), boost::container::default_init);
  message.write_entry(&entries_[member.at]);
  prefetch_spare(members_, 2 * sizeof(Member));
  prefetch_spare(entries_, std::min(message.entry_bytes(), kPrefetchBytesMax));
}

void AutoBatch::clear() noexcept {
  attempts = 0;
  outcome_unknown = false;
  offered = false;
  entries_.clear();
  members_.clear();
  counted_bytes_ = 0;
}

AutoBatch AutoBatch::take(std::size_t first, std::size_t last) {
  AutoBatch out;
  out.kind = kind;
  out.born_ms = born_ms;
  out.begin_ns = begin_ns;
  out.attempts = attempts;
  out.outcome_unknown = outcome_unknown;
  for (std::size_t i = first; i < last; ++i) {
    out.add(part(i), std::move(members_[i].done));
  }
  return out;
}

BatchPart AutoBatch::part(std::size_t index) const noexcept {
  constexpr std::size_t kLengthBytes = 2;  // of the properties, between the body and them
  const Member& member = members_[index];
  const char* const body = entries_.data() + member.at + BatchPart::kHeadBytes - kLengthBytes;
  const char* const properties = body + member.body_bytes + kLengthBytes;
  return {.id = id_of(index),
          .body = {body, member.body_bytes},
          .properties = {properties, member.properties_bytes},
          .flag = member.flag,
          .counted_bytes = member.counted_bytes};
}

void AutoBatch::result_of(std::size_t index,
                          const Result<Receipt>& whole,
                          Result<Receipt>& out) const {
  if (!whole) {
    out = whole.error();
    return;
  }
  if (!out) {
    out = Receipt();
  }
  ReceiptRef(*whole, id_of(index), index, size()).copy_to(*out);
}

void AutoBatch::complete(std::size_t index,
                         const Result<Receipt>& whole,
                         Result<Receipt>& scratch) {
  if (auto* const by_ref = std::get_if<Producer::RefCallback>(&members_[index].done)) {
    const auto result = whole ? Result<ReceiptRef>(ReceiptRef(*whole, id_of(index), index, size()))
                              : Result<ReceiptRef>(whole.error());
    guarded_hook([&] { (*by_ref)(result); }, "a send callback");
    by_ref->reset();
    return;
  }
  result_of(index, whole, scratch);
  auto& done = std::get<Producer::Callback>(members_[index].done);
  guarded_hook([&] { done(std::move(scratch)); }, "a send callback");
  done.reset();
}

std::shared_ptr<AutoBatch> BatchPool::take() {
  std::unique_ptr<AutoBatch> batch;
  if (const std::scoped_lock lock(mutex_); count_ > 0) {
    batch = std::move(free_.at(--count_));
    bytes_ -= batch->capacity_bytes();
  }
  if (!batch) {
    batch = std::make_unique<AutoBatch>();
  }
  return {batch.release(), [pool = shared_from_this()](AutoBatch* ended) {
            pool->recycle(std::unique_ptr<AutoBatch>(ended));
          }};
}

void BatchPool::recycle(std::unique_ptr<AutoBatch> batch) noexcept {
  batch->clear();
  const std::scoped_lock lock(mutex_);
  if (count_ < free_.size() && bytes_ + batch->capacity_bytes() <= kPooledBytesMax) {
    bytes_ += batch->capacity_bytes();
    free_.at(count_++) = std::move(batch);
  }
}

}  // namespace tenon::sdk::detail

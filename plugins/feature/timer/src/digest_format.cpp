#include "digest_format.h"

#include "timer_files.h"

#include "tenon/base/check.h"
#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <algorithm>

namespace tenon::feature {
namespace {

constexpr std::string_view kDigestMagic = "TNTMDGS1";
constexpr std::size_t kHeadCrcAt = 76;

void store_six(char* at, std::int64_t value) noexcept {
  store_be(at, static_cast<std::uint16_t>(value >> 32));
  store_be(at + 2, static_cast<std::uint32_t>(value));
}

std::int64_t load_six(const char* at) noexcept {
  return (std::int64_t{load_be<std::uint16_t>(at)} << 32) | load_be<std::uint32_t>(at + 2);
}

std::int64_t median_ms_of(std::span<const TimerSummary> entries) {
  std::vector<std::int64_t> times;
  times.reserve(entries.size());
  for (const TimerSummary& e : entries) {
    times.push_back(e.ends >= 0 ? 0 : e.needed_ms());
  }
  const auto middle = times.begin() + std::ssize(times) / 2;
  std::ranges::nth_element(times, middle);
  return times.empty() ? 0 : *middle;
}

}  // namespace

std::int64_t TimerSummary::needed_ms() const noexcept {
  return kind == Kind::kRecall ? out_ms + kSlotMs : due_ms;
}

std::int64_t TimerSummary::look_ms(std::int64_t roll_ms) const noexcept {
  return std::min(kind == Kind::kRecall ? out_ms : due_ms, store_ms + roll_ms);
}

std::string encode_digest_block(DigestHead& head, std::span<const TimerSummary> entries) {
  TENON_CHECK(entries.size() <= DigestHead::kEntriesMax, "a block of the digest is too long");
  head.count = static_cast<std::uint32_t>(entries.size());
  head.median_ms = median_ms_of(entries);
  std::string bytes(kDigestMagic);
  bytes.resize(head.block_bytes());
  char* at = bytes.data() + DigestHead::kBytes;
  for (const TimerSummary& e : entries) {
    store_six(at, e.offset);
    store_six(at + 6, e.ends + 1);
    store_six(at + 12, e.store_ms);
    store_six(at + 18, e.out_ms);
    store_be(at + 24, e.phys);
    store_be(at + 32, e.bytes);
    store_be(at + 36, e.topic_hash);
    store_be(at + 40, static_cast<std::uint16_t>(e.due_ms - e.out_ms));
    at[42] = static_cast<char>(e.kind);
    at += DigestHead::kEntryBytes;
  }
  head.entries_crc = crc32(as_bytes(bytes).subspan(DigestHead::kBytes));
  at = bytes.data();
  store_be(at + 8, head.point.position);
  store_be(at + 16, head.point.sum);
  store_be(at + 20, head.done.oldest);
  store_be(at + 28, head.done.read_offset);
  store_be(at + 36, head.done.due_ms);
  store_be(at + 44, head.from);
  store_be(at + 52, head.to);
  store_be(at + 60, head.median_ms);
  store_be(at + 68, head.count);
  store_be(at + 72, head.entries_crc);
  store_be(at + kHeadCrcAt, crc32(as_bytes(bytes).first(kHeadCrcAt)));
  return bytes;
}

std::optional<DigestHead> parse_digest_head(std::string_view bytes) {
  const char* const at = bytes.data();
  if (bytes.size() < DigestHead::kBytes || !bytes.starts_with(kDigestMagic) ||
      load_be<std::uint32_t>(at + kHeadCrcAt) != crc32(as_bytes(bytes).first(kHeadCrcAt))) {
    return std::nullopt;
  }
  const auto number = [at](std::size_t place) { return load_be<std::int64_t>(at + place); };
  const DigestHead head{.point = {load_be<std::uint64_t>(at + 8), load_be<std::uint32_t>(at + 16)},
                        .done = {number(20), number(28), number(36)},
                        .from = number(44),
                        .to = number(52),
                        .median_ms = number(60),
                        .count = load_be<std::uint32_t>(at + 68),
                        .entries_crc = load_be<std::uint32_t>(at + 72)};
  if (std::min({head.done.oldest, head.done.due_ms, head.from}) < 0 || head.from >= head.to ||
      head.to > head.done.read_offset || head.count > DigestHead::kEntriesMax) {
    return std::nullopt;
  }
  return head;
}

std::optional<std::vector<TimerSummary>> parse_digest_entries(const DigestHead& head,
                                                              std::string_view bytes) {
  if (bytes.size() != head.count * DigestHead::kEntryBytes ||
      crc32(as_bytes(bytes)) != head.entries_crc) {
    return std::nullopt;
  }
  std::vector<TimerSummary> entries;
  entries.reserve(head.count);
  for (std::int64_t next = head.from; !bytes.empty();
       bytes.remove_prefix(DigestHead::kEntryBytes)) {
    const char* const at = bytes.data();
    const TimerSummary e{.offset = load_six(at),
                         .ends = load_six(at + 6) - 1,
                         .store_ms = load_six(at + 12),
                         .out_ms = load_six(at + 18),
                         .due_ms = load_six(at + 18) + load_be<std::uint16_t>(at + 40),
                         .phys = load_be<std::uint64_t>(at + 24),
                         .bytes = load_be<std::int32_t>(at + 32),
                         .topic_hash = load_be<std::int32_t>(at + 36),
                         .kind = static_cast<TimerSummary::Kind>(at[42])};
    if (e.offset < next || e.offset >= head.to || e.ends >= e.offset ||
        e.kind > TimerSummary::Kind::kWithoutTime) {
      return std::nullopt;
    }
    next = e.offset + 1;
    entries.push_back(e);
  }
  return entries;
}

}  // namespace tenon::feature

#include "tenon/archive/object.h"

#include "codec.h"

#include "tenon/base/crc32.h"
#include "tenon/proto/properties.h"
#include "tenon/store/record.h"

#include <algorithm>
#include <array>

namespace tenon::archive {
namespace {

constexpr std::uint32_t kObjectMagic = 0x544E414F;  // TNAO
constexpr std::size_t kPageEntries = 4096;

std::size_t page_of(std::uint64_t hash, std::size_t pages) {
  return hash * pages >> 32;
}

void widen(Span& span, const Span& later) {
  span.end = later.end;
  span.first_ms = std::min(span.first_ms, later.first_ms);
  span.last_ms = std::max(span.last_ms, later.last_ms);
}

}  // namespace

std::int64_t Object::first_ms() const {
  return std::ranges::min(spans, {}, &Span::first_ms).first_ms;
}

std::int64_t Object::last_ms() const {
  return std::ranges::max(spans, {}, &Span::last_ms).last_ms;
}

const Part& ObjectIndex::page_for(std::uint32_t hash) const {
  return pages[page_of(hash, pages.size())];
}

proto::MessageView Block::view_of(const BlockRecord& record) const {
  return proto::decode_message(as_bytes(bytes_of(record))).value();
}

const BlockRecord* Block::find(std::uint64_t phys) const {
  const auto after = std::ranges::upper_bound(records, phys, {}, &BlockRecord::phys);
  if (after == records.begin()) {
    return nullptr;
  }
  const BlockRecord& record = after[-1];
  const std::int64_t inner = record.inner_batch ? record.end - record.first : 0;
  // Trap: a short batch has more messages than positions, and the next record may be in another block.
  const std::uint64_t within = phys - record.phys;
  return within < record.bytes && std::cmp_less_equal(within, inner) ? &record : nullptr;
}

Span span_of(const proto::MessageView& record) {
  const std::int64_t ms = std::max<std::int64_t>(record.store_ms, 0);
  return {static_cast<std::uint32_t>(record.queue_id),
          record.queue_offset,
          record.queue_offset + std::max(proto::inner_batch_count(record), 1),
          ms,
          ms};
}

bool has_sound_body(const proto::MessageView& record) {
  return record.body.empty() || crc32_java(record.body) == record.body_crc;
}

std::uint32_t hash_of_key(std::string_view key) {
  return crc32(as_bytes(key));
}

std::uint32_t hash_of_position(std::uint64_t phys) {
  std::array<std::byte, sizeof phys> bytes{};
  store_be(bytes.data(), phys);
  return crc32(bytes);
}

Result<ObjectIndex> parse_index(std::string_view plain) {
  Decoder in(plain);
  TENON_TRY(check_format(in, kObjectMagic));
  ObjectIndex index;
  index.blocks.resize(in.count(kSpanBytes + kPartBytes));
  Span before;
  for (BlockPlace& block : index.blocks) {
    Span& span = block;
    in.get(span, block.part);
    in.require(std::pair(before.queue_id, before.end) <= std::pair(span.queue_id, span.first));
    before = span;
  }
  index.pages.resize(in.count(kPartBytes));
  for (Part& page : index.pages) {
    in.get(page);
  }
  if (!in.complete() || index.pages.empty()) {
    return Error{Errc::kCorrupt, "the index is malformed"};
  }
  return index;
}

Result<Block> parse_block(std::string plain) {
  Block block{std::move(plain)};
  proto::MessageView m;
  std::int64_t before = -1;
  for (std::uint32_t at = 0; at < block.bytes.size(); at += block.records.back().bytes) {
    if (!proto::decode_message(as_bytes(block.bytes).subspan(at), m) || m.phys_offset <= before ||
        !proto::is_inner_batch_range(m.queue_offset, 1)) {
      return Error{Errc::kCorrupt, "a block has a malformed record"};
    }
    before = m.phys_offset;
    block.records.push_back({span_of(m),
                             static_cast<std::uint64_t>(m.phys_offset),
                             at,
                             static_cast<std::uint32_t>(m.total_bytes),
                             proto::tags_code_of(m.properties),
                             proto::inner_batch_count(m) > 0});
  }
  return block;
}

Result<std::vector<std::uint32_t>> parse_page(std::string_view plain,
                                              std::uint32_t hash,
                                              std::size_t block_count) {
  Decoder in(plain);
  std::vector<std::uint32_t> blocks;
  for (std::size_t left = plain.size() / sizeof(std::uint64_t); left > 0; --left) {
    std::uint32_t found = 0;
    std::uint32_t block = 0;
    in.get(found, block);
    if (in.require(block < block_count) && found == hash) {
      blocks.push_back(block);
    }
  }
  if (!in.complete()) {
    return Error{Errc::kCorrupt, "a page of hashes is malformed"};
  }
  return blocks;
}

Result<std::string> read_part(Bucket& bucket, const Object& object, const Part& part) {
  TENON_TRY(const std::string packed, bucket.get(object.name, part.at, part.bytes));
  return in_object(object.name, unpack(packed, part));
}

Result<ObjectIndex> read_index(Bucket& bucket, const Object& object) {
  TENON_TRY(const std::string plain, read_part(bucket, object, object.index));
  return in_object(object.name, parse_index(plain));
}

Result<Block> read_block(Bucket& bucket, const Object& object, const BlockPlace& place) {
  TENON_TRY(std::string plain, read_part(bucket, object, place.part));
  TENON_TRY(Block block, in_object(object.name, parse_block(std::move(plain))));
  const auto& records = block.records;
  if (records.empty() || records.front().first != place.first || records.back().end != place.end ||
      !std::ranges::is_sorted(records, {}, &Span::end)) {
    return Error{Errc::kCorrupt, object.name + ": a block has other offsets than its index says"};
  }
  return block;
}

Result<std::vector<std::uint32_t>> find_blocks(Bucket& bucket,
                                               const Object& object,
                                               const ObjectIndex& index,
                                               std::uint32_t hash) {
  TENON_TRY(const std::string plain, read_part(bucket, object, index.page_for(hash)));
  return in_object(object.name, parse_page(plain, hash, index.blocks.size()));
}

ObjectBuilder::ObjectBuilder(std::size_t expected_bytes, std::vector<std::uint64_t> hashes)
    : hashes_(std::move(hashes)) {
  Encoder head;
  head.put(kObjectMagic, kFormatVersion);
  content_.reserve(expected_bytes + expected_bytes / 4);  // growing would hold it twice
  content_ += head.bytes;
}

void ObjectBuilder::add(const proto::MessageView& record, std::string_view bytes) {
  const Span span = span_of(record);
  if (object_.spans.empty() || object_.spans.back().queue_id != span.queue_id) {
    close_block();
    object_.spans.push_back(span);
  } else if (block_.size() + bytes.size() > kBlockBytes) {
    close_block();
  }
  if (block_.empty()) {
    blocks_.push_back({span});
  }
  block_ += bytes;
  widen(blocks_.back(), span);
  widen(object_.spans.back(), span);
  const auto phys = static_cast<std::uint64_t>(record.phys_offset);
  object_.first_phys = std::min(object_.first_phys, phys);
  object_.end_phys = std::max(object_.end_phys, phys + bytes.size());
  object_.record_bytes += bytes.size();
  object_.messages += static_cast<std::uint64_t>(span.end - span.first);

  const auto enter = [&](std::uint64_t hash) {
    hashes_.push_back(hash << 32 | (blocks_.size() - 1));
  };
  store::for_each_key(record, [&](std::string_view key) { enter(hash_of_key(key)); });
  const std::uint64_t last = phys + static_cast<std::uint64_t>(proto::inner_batch_count(record));
  for (std::uint64_t position = phys; position <= last; ++position) {
    enter(hash_of_position(position));
  }
}

void ObjectBuilder::close_block() {
  if (!block_.empty()) {
    blocks_.back().part = pack(block_, content_);
    block_.clear();
  }
}

std::string_view ObjectBuilder::finish() {
  close_block();
  Encoder index;
  index.put(kObjectMagic, kFormatVersion);
  index.count(blocks_.size());
  for (const BlockPlace& block : blocks_) {
    index.put(static_cast<const Span&>(block), block.part);
  }
  std::ranges::sort(hashes_);
  hashes_.erase(std::unique(hashes_.begin(), hashes_.end()), hashes_.end());
  const std::size_t pages = hashes_.size() / kPageEntries + 1;
  index.count(pages);
  auto entry = hashes_.begin();
  for (std::size_t number = 0; number < pages; ++number) {
    Encoder page;
    for (; entry != hashes_.end() && page_of(*entry >> 32, pages) == number; ++entry) {
      page.put(*entry);
    }
    index.put(pack(page.bytes, content_));
  }
  object_.index = pack(index.bytes, content_);
  return content_;
}

}  // namespace tenon::archive

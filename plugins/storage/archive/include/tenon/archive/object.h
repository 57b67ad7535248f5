// Data objects: records of one topic, byte for byte. The layout is in the README.
#pragma once

#include "tenon/archive/bucket.h"
#include "tenon/proto/message.h"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::archive {

inline constexpr std::uint32_t kFormatVersion = 1;
inline constexpr std::size_t kBlockBytes = 1U << 20;
/// Bounds the memory for an object's hashes, and what one object adds to the table of compaction.
inline constexpr std::uint64_t kObjectMessages = 1U << 18;

/// A zstd frame within an object.
struct Part {
  std::uint64_t at = 0;
  std::uint32_t bytes = 0;
  std::uint32_t plain_bytes = 0;
  std::uint32_t crc = 0;
};

/// The offsets [first, end) of a queue. The first and the last have a message; others may not.
struct Span {
  std::uint32_t queue_id = 0;
  std::int64_t first = 0;
  std::int64_t end = 0;
  std::int64_t first_ms = 0;  ///< the earliest store time
  std::int64_t last_ms = 0;   ///< the latest
};

/// An object as the catalog describes it.
struct Object {
  std::string name{};
  Part index{};
  std::uint64_t record_bytes = 0;
  std::uint64_t messages = 0;
  std::uint64_t first_phys = UINT64_MAX;  ///< its records were in [first_phys, end_phys) of the log
  std::uint64_t end_phys = 0;
  std::vector<Span> spans{};  ///< one for each of its queues, ascending

  std::uint64_t stored_bytes() const { return index.at + index.bytes; }
  std::int64_t first_ms() const;
  std::int64_t last_ms() const;
};

struct BlockPlace : Span {
  Part part{};
};

struct ObjectIndex {
  std::vector<BlockPlace> blocks{};  ///< by queue and offset
  std::vector<Part> pages{};         ///< of the hash table; at least one

  const Part& page_for(std::uint32_t hash) const;
};

struct BlockRecord : Span {
  std::uint64_t phys = 0;
  std::uint32_t at = 0;  ///< in its block
  std::uint32_t bytes = 0;
  std::int64_t tags_code = 0;
  bool inner_batch = false;
};

/// Records in the order of the log.
struct Block {
  std::string bytes{};
  std::vector<BlockRecord> records{};

  std::string_view bytes_of(const BlockRecord& record) const {
    return std::string_view(bytes).substr(record.at, record.bytes);
  }
  proto::MessageView view_of(const BlockRecord& record) const;
  /// The record at a position, or the inner batch of the message there; null if there is none.
  const BlockRecord* find(std::uint64_t phys) const;
};

Span span_of(const proto::MessageView& record);
bool has_sound_body(const proto::MessageView& record);  ///< by its CRC
std::uint32_t hash_of_key(std::string_view key);
std::uint32_t hash_of_position(std::uint64_t phys);

Result<ObjectIndex> parse_index(std::string_view plain);
Result<Block> parse_block(std::string plain);
/// The numbers of the blocks that a page names for a hash, ascending.
Result<std::vector<std::uint32_t>> parse_page(std::string_view plain,
                                              std::uint32_t hash,
                                              std::size_t block_count);

// One request each.
Result<std::string> read_part(Bucket& bucket, const Object& object, const Part& part);
Result<ObjectIndex> read_index(Bucket& bucket, const Object& object);
Result<Block> read_block(Bucket& bucket, const Object& object, const BlockPlace& place);
Result<std::vector<std::uint32_t>> find_blocks(Bucket& bucket,
                                               const Object& object,
                                               const ObjectIndex& index,
                                               std::uint32_t hash);

/// Makes one object in memory.
class ObjectBuilder {
 public:
  /// @param hashes  entries for its pages, in an object that gets no records
  explicit ObjectBuilder(std::size_t expected_bytes, std::vector<std::uint64_t> hashes = {});

  /// In the order of queues and offsets.
  void add(const proto::MessageView& record, std::string_view bytes);
  const Object& object() const { return object_; }
  /// Once. @return the content
  std::string_view finish();

 private:
  void close_block();

  Object object_{};
  std::string content_{};
  std::string block_{};
  std::vector<BlockPlace> blocks_{};
  std::vector<std::uint64_t> hashes_{};  ///< a hash, and in the lower half a block's number
};

}  // namespace tenon::archive

// Log records at the plug-in boundary: limits, encoding from tenon_record, walking frames, and what
// a record says about queues and keys (spec: store §3, §4, §5.1, §6.2).
#pragma once

#include "tenon/abi/plugin.h"
#include "tenon/base/endian.h"
#include "tenon/base/result.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/message.h"
#include "tenon/store/host_services.h"
#include "tenon/store/indexed_properties.h"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tenon::store {

/// Bytes that stay free at the end of every log file for the filler (spec: store §3.5).
inline constexpr std::size_t kBlankBytes = 8;
/// The smallest record: IPv4 hosts, one byte of topic, nothing else.
inline constexpr std::size_t kRecordMinBytes = 92;
inline constexpr std::string_view kScheduleTopic = "SCHEDULE_TOPIC_XXXX";

/// Which queue bookkeeping a record takes part in, by its transaction type (spec: store §4.3).
inline bool has_queue_entry(std::int32_t sys_flag) noexcept {
  const std::int32_t type = sys_flag & proto::sys_flag::kTransactionMask;
  return type == 0 || type == proto::sys_flag::kTransactionCommit;
}

inline bool has_one_queue_entry(std::int32_t sys_flag) noexcept {
  return has_queue_entry(sys_flag) && (sys_flag & proto::sys_flag::kInnerBatch) == 0;
}

/// Checks a record before it is written: topic usable as a folder name, lengths, batch shape.
/// @return kInvalid or kLimit as the RocketMQ statuses MESSAGE_ILLEGAL and
/// PROPERTIES_SIZE_EXCEEDED. Does not allocate on success. Thread: any.
tenon_status check_record(const tenon_record& r, const char** why) noexcept;
/// The same without the shape of a batch.
/// @param names_queue  the caller compares the topic with that of a queue, so only its length is checked
tenon_status check_limits(const tenon_record& r,
                          const char** why,
                          bool names_queue = false) noexcept;
/// Whether the topic can be a folder name below consumequeue and fits into a V1 record. Thread: any.
bool is_storable_topic(std::string_view topic) noexcept;
/// The same of records that are there already: a V2 record of a 5.x broker has up to 255 bytes
/// (spec: store §3.4). Thread: any.
bool is_readable_topic(std::string_view topic) noexcept;

/// What the store assigns to a record.
struct Stamp {
  std::int64_t queue_offset = 0;
  std::uint64_t phys = 0;
  std::int64_t store_ms = 0;

  tenon_append_result result(std::size_t bytes) const noexcept {
    return {TENON_OK, static_cast<std::uint32_t>(bytes), phys, queue_offset, store_ms};
  }
};

/// Bytes of the encoded record (not of a batch).
std::size_t encoded_bytes(const tenon_record& r) noexcept;
/// Encodes a checked record to out, which has encoded_bytes(r) zero bytes. The length word is
/// written last: a process killed in between leaves no record rather than half of one. Does not
/// allocate.
void encode(const tenon_record& r,
            std::size_t bytes,
            const Stamp& stamp,
            std::uint8_t* out) noexcept;

/// One record inside a batch body, already encoded.
struct BatchItem {
  std::uint32_t at = 0;  ///< byte position in the body
  std::uint32_t bytes = 0;
  std::uint32_t store_ms_at = 0;  ///< position of the store time inside the record
  std::string_view properties{};
};
/// Steps through a batch body that has passed check_record(); pos starts at 0. False at the end.
bool next_batch_item(tenon_bytes body, std::size_t& pos, BatchItem& out) noexcept;
/// Writes what the store assigns into an encoded record.
inline void patch(std::uint8_t* record, std::uint32_t store_ms_at, const Stamp& stamp) noexcept {
  store_be(record + proto::kRecordQueueOffsetAt, stamp.queue_offset);
  store_be(record + proto::kRecordPhysOffsetAt, stamp.phys);
  store_be(record + store_ms_at, stamp.store_ms);
}

enum class FrameKind : std::uint8_t { kRecord, kBlank, kNone };
struct FrameHead {
  FrameKind kind = FrameKind::kNone;
  std::uint32_t bytes = 0;  ///< of a record; of a blank what its length word says
};
/// Looks at length and magic of the frame at the start of `in`. kNone: no known magic, or the
/// length does not fit. Does not look at the rest.
FrameHead peek_frame(std::span<const std::uint8_t> in) noexcept;

/// The whole record at the start of `in`, its body checked against the CRC if asked for.
Result<proto::MessageView> parse_record(std::span<const std::uint8_t> in, bool check_crc);

/// The delay level of a record of the schedule topic, whose queue has delivery times in place of
/// tags codes (spec: store §18); 0 for every other record.
std::uint32_t delay_level_of(const proto::MessageView& m) noexcept;
/// Tags code of a stored record as the dispatcher computes it: hash of TAGS, or the delivery time
/// for the schedule topic (spec: store §5.1, §18).
std::int64_t stored_tags_code(const proto::MessageView& m, const HostServices& host) noexcept;

/// Calls use(key) for each key in its properties; nothing for rollback records (spec: store §6.2).
template <class Use>
void for_each_own_key(const proto::MessageView& m, Use&& use) {
  if ((m.sys_flag & proto::sys_flag::kTransactionMask) != proto::sys_flag::kTransactionRollback) {
    IndexedProperties(m.properties).for_each_key(use);
  }
}

/// What the key index has for the messages of an inner batch; nothing for other records.
template <class Use>
void for_each_inner_key(const proto::MessageView& m, Use&& use) {
  if ((m.sys_flag & proto::sys_flag::kInnerBatch) == 0) [[likely]] {
    return;
  }
  if (!proto::is_packed_batch(m)) {
    for (proto::InnerBatch batch(m); batch.next();) {
      for_each_own_key(batch.message(), use);
    }
  } else if (IndexedProperties(m.properties).keys.empty()) {
    IdStems stems;
    for (proto::InnerBatch batch(m); batch.next();) {
      IndexedProperties indexed(batch.message().properties);
      indexed.uniq_key = stems.next(indexed.uniq_key);
      indexed.for_each_key(use);
    }
  }
}

/// Every key that the key index has for a record.
template <class Use>
void for_each_index_key(const proto::MessageView& m, Use&& use) {
  for_each_own_key(m, use);
  for_each_inner_key(m, use);
}

/// Every key by which a query finds a record: the same, but with ids in place of their stems.
template <class Use>
void for_each_key(const proto::MessageView& m, Use&& use) {
  if (!proto::is_packed_batch(m)) {
    for_each_index_key(m, use);
    return;
  }
  IndexedProperties own(m.properties);
  own.keys = {};
  own.for_each_key(use);
  for (proto::InnerBatch batch(m); batch.next();) {
    for_each_own_key(batch.message(), use);
  }
}

/// Whether a record has the topic, the key and a store time that a query asks for.
bool matches(const proto::MessageView& m, const tenon_key_query& q);

inline std::int32_t key_hash(std::string_view topic, std::string_view key) noexcept {
  return KeyHasher(topic)(key);
}

}  // namespace tenon::store

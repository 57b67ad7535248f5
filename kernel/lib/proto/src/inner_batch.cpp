#include "tenon/proto/inner_batch.h"

#include "tenon/proto/properties.h"

namespace tenon::proto {
namespace {

/// A message has its own id, tag and keys, or none.
bool is_shared_by_messages(std::string_view name) noexcept {
  return name != prop::kUniqKey && name != prop::kTags && name != prop::kKeys &&
         name != prop::kInnerNum && name != prop::kInnerBase;
}

}  // namespace

InnerBatch::InnerBatch(const MessageView& record) noexcept
    : record_(record),
      message_(record),
      reader_(record.body) {
  if ((record.sys_flag & (kInnerBatchFlags | sys_flag::kCompressed)) != kInnerBatchFlags) {
    return;
  }
  const std::int32_t offsets = inner_batch_count(record);
  BatchReader reader(record.body);
  std::int32_t entries = 0;
  for (BatchEntry entry; entries <= offsets && reader.next(entry);) {
    ++entries;
  }
  // Trap: parts without queue offsets of their own would hide the messages that have those offsets.
  if (reader.ok() && entries == offsets && record.phys_offset <= INT64_MAX - offsets) {
    count_ = offsets;
    message_.sys_flag &= ~kInnerBatchFlags;
  }
}

bool InnerBatch::next() noexcept {
  BatchEntry entry;
  if (index_ + 1 >= count_ || !reader_.next(entry)) {
    return false;
  }
  ++index_;
  message_.queue_offset = record_.queue_offset + index_;
  message_.phys_offset = inner_position(record_.phys_offset, index_);
  message_.flag = entry.flag;
  message_.body = entry.body;
  message_.properties = entry.properties;
  return true;
}

bool InnerBatch::seek(std::int64_t queue_offset) noexcept {
  while (index_ < 0 || message_.queue_offset < queue_offset) {
    if (!next()) {
      return false;
    }
  }
  return message_.queue_offset == queue_offset;
}

void InnerBatch::append_properties(std::string& out) {
  for (PropertyIterator it(record_.properties); !shared_known_ && it.next();) {
    if (is_shared_by_messages(it.name())) {
      append_property(shared_, it.name(), it.value());
    }
  }
  shared_known_ = true;
  const std::string_view own = message_.properties;
  const bool needs_separator = !own.empty() && own.back() != kPropertySeparator;
  out.append(own);
  if (!shared_.empty() &&
      own.size() + (needs_separator ? 1 : 0) + shared_.size() <= kPropertiesMaxBytes) {
    out.append(needs_separator ? 1 : 0, kPropertySeparator).append(shared_);
  }
}

void InnerBatch::append_record(std::string& out) {
  scratch_.clear();
  append_properties(scratch_);
  const MessageView& m = message_;
  const MessageRecord record{.topic = m.topic,
                             .queue_id = m.queue_id,
                             .flag = m.flag,
                             .queue_offset = m.queue_offset,
                             .phys_offset = m.phys_offset,
                             .sys_flag = m.sys_flag,
                             .born_ms = m.born_ms,
                             .born_host = m.born_host,
                             .store_ms = m.store_ms,
                             .store_host = m.store_host,
                             .reconsume_times = m.reconsume_times,
                             .prepared_offset = m.prepared_offset,
                             .body = m.body,
                             .properties = scratch_};
  const std::size_t at = out.size();
  out.resize(at + encoded_message_bytes(record));
  encode_message(record, reinterpret_cast<std::byte*>(&out[at]));
}

}  // namespace tenon::proto

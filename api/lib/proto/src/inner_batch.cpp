#include "tenon/proto/inner_batch.h"

#include "inner_message.h"

#include "tenon/proto/properties.h"

#include <vector>

namespace tenon::proto {
namespace {

/// A message has its own id, tag and keys, or none.
bool is_shared_by_messages(std::string_view name) noexcept {
  return name != prop::kUniqKey && name != prop::kTags && name != prop::kKeys &&
         name != prop::kInnerNum && name != prop::kInnerBase && name != kInnerFormatProperty;
}

}  // namespace

bool is_packed_batch(const MessageView& record) noexcept {
  return (record.sys_flag & kInnerBatchFlags) == kInnerBatchFlags &&
         find_property(record.properties, kInnerFormatProperty) == kPackedFormat;
}

std::int32_t inner_message_count(const MessageView& record) {
  return is_packed_batch(record) ? inner_batch_count(record) : InnerBatch(record).count();
}

PlainEntries::PlainEntries(const MessageView& record) {
  const std::int32_t codec = record.sys_flag & sys_flag::kCompressionMask;
  if (!is_compressed_record(record)) {
    bytes_ = record.body;
  } else if (codec == sys_flag::kCompressionLz4 || codec == sys_flag::kCompressionZstd) {
    const auto plain = inflater_.inflate(
        record.body, codec == sys_flag::kCompressionLz4 ? BatchCodec::kLz4 : BatchCodec::kZstd);
    bytes_ = plain ? plain.value() : bytes_;
  }
}

struct InnerBatch::Opened {
  Opened(const MessageView& record, std::int32_t offsets)
      : entries(record) {
    starts.reserve(static_cast<std::size_t>(offsets));
    whole = has_entries(entries.bytes(), offsets, [this](std::size_t at) {
      starts.push_back(static_cast<std::uint32_t>(at));
    });
  }
  PlainEntries entries;
  std::vector<std::uint32_t> starts{};
  bool whole = false;
};

InnerBatch::InnerBatch(const MessageView& record)
    : entries_(record.body),
      record_(record),
      message_(record),
      reader_(record.body) {
  const bool compressed = is_compressed_record(record);
  const std::int32_t offsets = readable_count(record);
  if (offsets == 0) {
    return;
  }
  if (compressed) {
    opened_ = std::make_shared<const Opened>(record, offsets);
  }
  // Trap: parts without queue offsets of their own would hide the messages that have those offsets.
  if (opened_ ? !opened_->whole : !has_entries(entries_, offsets, [](std::size_t) {})) {
    return;
  }
  count_ = offsets;
  message_ = common_fields_of(record);
  if (compressed) {
    entries_ = opened_->entries.bytes();
    reader_ = BatchReader(entries_);
  }
}

bool InnerBatch::next() noexcept {
  BatchEntry entry;
  if (index_ + 1 >= count_ || !reader_.next(entry)) {
    return false;
  }
  set_own_fields(record_, ++index_, entry, message_);
  return true;
}

bool InnerBatch::seek(std::int64_t queue_offset) noexcept {
  if (opened_ && queue_offset > record_.queue_offset + index_ + 1 &&
      queue_offset < record_.queue_offset + count_) {
    const auto wanted = static_cast<std::int32_t>(queue_offset - record_.queue_offset);
    reader_ = BatchReader(entries_.subspan(opened_->starts[static_cast<std::size_t>(wanted)]));
    index_ = wanted - 1;
    return next();
  }
  while (index_ < 0 || message_.queue_offset < queue_offset) {
    if (!next()) {
      return false;
    }
  }
  return message_.queue_offset == queue_offset;
}

void InnerBatch::append_properties(std::string& out) {
  if (!shared_known_) {
    shared_ = shared_properties_of(record_);
    shared_known_ = true;
  }
  append_joined_properties(message_.properties, shared_, out);
}

void InnerBatch::append_record(std::string& out) {
  scratch_.clear();
  append_properties(scratch_);
  append_as_record(message_, scratch_, out);
}

std::int32_t readable_count(const MessageView& record) noexcept {
  // Trap: stored queues have one entry for another compressed batch, and all nodes must agree.
  if ((record.sys_flag & kInnerBatchFlags) != kInnerBatchFlags ||
      (is_compressed_record(record) && !is_packed_batch(record))) {
    return 0;
  }
  const std::int32_t count = inner_batch_count(record);
  return record.phys_offset > INT64_MAX - count ? 0 : count;
}

MessageView common_fields_of(MessageView record) noexcept {
  if (is_compressed_record(record)) {
    record.sys_flag &= ~(sys_flag::kCompressed | sys_flag::kCompressionMask);
  }
  record.sys_flag &= ~kInnerBatchFlags;
  return record;
}

std::string shared_properties_of(const MessageView& record) {
  std::string shared;
  for (PropertyIterator it(record.properties); it.next();) {
    if (is_shared_by_messages(it.name())) {
      append_property(shared, it.name(), it.value());
    }
  }
  return shared;
}

void append_joined_properties(std::string_view own, std::string_view shared, std::string& out) {
  const bool needs_separator = !own.empty() && own.back() != kPropertySeparator;
  out.append(own);
  if (!shared.empty() &&
      own.size() + (needs_separator ? 1 : 0) + shared.size() <= kPropertiesMaxBytes) {
    out.append(needs_separator ? 1 : 0, kPropertySeparator).append(shared);
  }
}

void append_as_record(const MessageView& m, std::string_view properties, std::string& out) {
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
                             .properties = properties};
  const std::size_t at = out.size();
  out.resize(at + encoded_message_bytes(record));
  encode_message(record, reinterpret_cast<std::byte*>(&out[at]));
}

}  // namespace tenon::proto

#include "batch_notes.h"

#include "tenon/store/record.h"
#include "tenon/store_format/torn.h"

#include <memory>

namespace tenon::store_file {
namespace {

constexpr const char* kNoWholeRecords = "the batch body is no sequence of `count` whole records";

class BatchNotesWriter {
 public:
  BatchNotesWriter(const tenon_record& batch, std::span<std::byte> room) noexcept
      : notes_(*std::construct_at(reinterpret_cast<BatchNotes*>(room.data()))),
        messages_(reinterpret_cast<BatchNotes::Message*>(&notes_ + 1), batch.count),
        hashes_(reinterpret_cast<std::int32_t*>(messages_.data() + batch.count),
                (room.size() - sizeof notes_ - messages_.size_bytes()) / sizeof(std::int32_t)),
        hasher_(plugin::text(batch.topic)) {}

  const char* read_records(std::span<const std::byte> body) noexcept {
    proto::MessageView m;
    for (BatchNotes::Message& message : messages_) {
      if (!proto::decode_message(body, m)) {
        return kNoWholeRecords;
      }
      if (store_format::looks_torn(m.properties)) [[unlikely]] {
        return "the properties of a message in the batch end in a zero byte or have 512 in a row; "
               "send it by itself";
      }
      message = note(static_cast<std::size_t>(m.total_bytes), m.properties);
      message.store_ms_at =
          static_cast<std::uint16_t>(proto::kRecordBornHostAt + m.born_host.encoded_bytes());
      body = body.subspan(message.bytes);
    }
    return body.empty() && !messages_.empty() ? nullptr : kNoWholeRecords;
  }

  const char* read_entries(std::span<const std::byte> body, std::string_view shared) noexcept {
    constexpr const char* kNoWholeEntries = "the body is no plain batch of `count` messages";
    note(0, shared);  // the record's own keys come first
    proto::BatchReader reader(body);
    proto::BatchEntry entry;
    for (BatchNotes::Message& message : messages_) {
      if (!reader.next(entry)) {
        return kNoWholeEntries;
      }
      message = note(proto::kBatchEntryFixedBytes + entry.body.size() + entry.properties.size(),
                     entry.properties);
    }
    return !reader.next(entry) && reader.ok() ? nullptr : kNoWholeEntries;
  }

  const BatchNotes* finish(const char* objection) noexcept {
    notes_.objection = objection;
    notes_.messages = messages_;
    notes_.key_hashes = hashes_.first(hash_count_);
    return &notes_;
  }

 private:
  BatchNotes::Message note(std::size_t bytes, std::string_view properties) noexcept {
    const store::IndexedProperties indexed(properties);
    const std::size_t before = hash_count_;
    indexed.for_each_key([this](std::string_view key) {
      if (hash_count_ < hashes_.size()) {
        hashes_[hash_count_++] = hasher_(key);
      } else {
        notes_.has_all_keys = false;
      }
    });
    notes_.names_lmqs = notes_.names_lmqs || indexed.names_lmqs;
    return {.bytes = static_cast<std::uint32_t>(bytes),
            .tags_code = indexed.tags_code(),
            .properties_bytes = static_cast<std::uint16_t>(properties.size()),
            .key_count = static_cast<std::uint16_t>(hash_count_ - before),
            .store_ms_at = 0};
  }

  BatchNotes& notes_;
  std::span<BatchNotes::Message> messages_;
  std::span<std::int32_t> hashes_;
  std::size_t hash_count_ = 0;
  store::KeyHasher hasher_;
};

}  // namespace

const BatchNotes* BatchNotes::take(const tenon_record& batch, std::span<std::byte> room) noexcept {
  if (room.size() < sizeof(BatchNotes) + batch.count * sizeof(Message)) {
    return nullptr;
  }
  BatchNotesWriter writer(batch, room);
  const auto body = std::as_bytes(plugin::bytes(batch.body));
  return writer.finish(
      (batch.flags & TENON_RECORD_INNER_BATCH) != 0
          ? writer.read_entries(body, as_text(std::as_bytes(plugin::bytes(batch.properties))))
          : writer.read_records(body));
}

}  // namespace tenon::store_file

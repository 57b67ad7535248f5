#include "write/batch_notes.h"

#include "tenon/store/record.h"
#include "tenon/store_format/torn.h"

#include <algorithm>
#include <memory>

namespace tenon::store_file {
namespace {

constexpr const char* kNoWholeRecords = "the batch body is no sequence of `count` whole records";

class BatchNotesWriter {
 public:
  BatchNotesWriter(const tenon_record& batch,
                   std::span<std::byte> room,
                   std::span<std::byte> stems) noexcept
      : notes_(*std::construct_at(reinterpret_cast<BatchNotes*>(room.data()))),
        messages_(reinterpret_cast<BatchNotes::Message*>(&notes_ + 1), batch.count),
        hashes_(reinterpret_cast<std::int32_t*>(messages_.data() + batch.count),
                (room.size() - sizeof notes_ - messages_.size_bytes()) / sizeof(std::int32_t)),
        hasher_(plugin::text(batch.topic)),
        stems_room_(reinterpret_cast<char*>(stems.data()), stems.size()) {}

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
      message = note(static_cast<std::size_t>(m.total_bytes),
                     m.properties,
                     store::IndexedProperties(m.properties));
      message.store_ms_at =
          static_cast<std::uint16_t>(proto::kRecordBornHostAt + m.born_host.encoded_bytes());
      body = body.subspan(message.bytes);
    }
    return body.empty() && !messages_.empty() ? nullptr : kNoWholeRecords;
  }

  const char* read_entries(std::span<const std::byte> body,
                           std::string_view shared,
                           bool packed) noexcept {
    constexpr const char* kNoWholeEntries = "the body is no plain batch of `count` messages";
    const store::IndexedProperties own(shared);
    if (packed && !own.keys.empty()) {
      return "a packed batch cannot have KEYS";
    }
    note(0, shared, own);  // the record's own keys come first
    store::IdStems stems;
    proto::BatchReader reader(body);
    proto::BatchEntry entry;
    for (BatchNotes::Message& message : messages_) {
      if (!reader.next(entry)) {
        return kNoWholeEntries;
      }
      store::IndexedProperties indexed(entry.properties);
      if (packed) {
        const std::string_view id = indexed.uniq_key;
        indexed.uniq_key = stems.next(id);
        if (!indexed.uniq_key.empty() || !indexed.keys.empty()) {
          lists_stems_ = lists_stems_ && indexed.keys.empty() && list(id);
        }
      }
      message = note(proto::kBatchEntryFixedBytes + entry.body.size() + entry.properties.size(),
                     entry.properties,
                     indexed);
    }
    notes_.stems = {stems_room_.data(), lists_stems_ && listed_ > 0 ? listed_ - 1 : 0};
    return !reader.next(entry) && reader.ok() ? nullptr : kNoWholeEntries;
  }

  const BatchNotes* finish(const char* objection) noexcept {
    notes_.objection = objection;
    notes_.messages = messages_;
    notes_.key_hashes = hashes_.first(hash_count_);
    return &notes_;
  }

 private:
  /// @return false if there is no room for the id's stem, or it cannot be a word of KEYS
  bool list(std::string_view id) noexcept {
    const std::string_view stem = store::id_stem(id);
    if (stem.size() == id.size() || listed_ + stem.size() >= stems_room_.size() ||
        std::ranges::any_of(stem, [](unsigned char c) { return c <= ' '; })) {
      return false;
    }
    listed_ += stem.copy(&stems_room_[listed_], stem.size());
    stems_room_[listed_++] = ' ';
    return true;
  }

  BatchNotes::Message note(std::size_t bytes,
                           std::string_view properties,
                           const store::IndexedProperties& indexed) noexcept {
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
  std::span<char> stems_room_;
  std::size_t listed_ = 0;  ///< bytes of stems_room_
  bool lists_stems_ = true;
};

}  // namespace

const BatchNotes* BatchNotes::take(const tenon_record& batch, std::span<std::byte> room) noexcept {
  const bool packed = (batch.flags & TENON_RECORD_PACKED) != 0;
  const std::size_t stems_bytes = packed ? kStemsBytes : 0;
  if (room.size() < sizeof(BatchNotes) + batch.count * sizeof(Message) + stems_bytes) {
    return nullptr;
  }
  BatchNotesWriter writer(batch, room.first(room.size() - stems_bytes), room.last(stems_bytes));
  const auto body = std::as_bytes(plugin::bytes(batch.body));
  const std::string_view shared = as_text(std::as_bytes(plugin::bytes(batch.properties)));
  return writer.finish((batch.flags & TENON_RECORD_INNER_BATCH) != 0
                           ? writer.read_entries(body, shared, packed)
                           : writer.read_records(body));
}

}  // namespace tenon::store_file

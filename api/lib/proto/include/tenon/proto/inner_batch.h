// The messages of an inner batch: one record whose body is a producer's batch, with a queue offset for
// each of its messages. Topics with queue.type=BatchCQ have them.
#pragma once

#include "tenon/proto/batch_codec.h"
#include "tenon/proto/message.h"

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace tenon::proto {

inline constexpr std::int32_t kInnerBatchFlags = sys_flag::kInnerBatch | sys_flag::kNeedUnwrap;
inline constexpr std::int32_t kInnerBatchMaxMessages = INT16_MAX;
/// Field of a pull whose sender takes inner batches apart itself, and of a response in which their
/// messages have the positions of position_in_batch().
inline constexpr std::string_view kInnerBatchField = "innerBatch";

/// What names a message of an inner batch in ids and requests. It lies within the record, which is
/// longer than its number of messages, so no record has it. batch_positions.h has the exception.
constexpr std::int64_t inner_position(std::int64_t record_phys, std::int64_t index) noexcept {
  return record_phys + 1 + index;
}

/// The property that makes an inner batch a packed one, and the version of that format. Its master has
/// checked its body, which may be compressed, and the key index has the stems of its messages' ids. If
/// the record has KEYS, they are those stems, and no message has keys.
inline constexpr std::string_view kInnerFormatProperty = "INNER_FORMAT";
inline constexpr std::string_view kPackedFormat = "1";
bool is_packed_batch(const MessageView& record) noexcept;

/// As InnerBatch::count(), but a packed batch is not opened: its offsets are the same on every node,
/// whatever has become of its body.
std::int32_t inner_message_count(const MessageView& record);

/// The body of an inner batch as its producer has made it; empty if it cannot be inflated.
class PlainEntries {
 public:
  explicit PlainEntries(const MessageView& record);
  std::span<const std::byte> bytes() const noexcept { return bytes_; }

 private:
  BatchInflater inflater_{};
  std::span<const std::byte> bytes_{};
};

/// Walks the messages of a record, whose bytes must outlive it.
class InnerBatch {
 public:
  explicit InnerBatch(const MessageView& record);

  /// 0 unless the record is an inner batch with a well-formed entry for each of its offsets.
  std::int32_t count() const noexcept { return count_; }
  /// Moves to the next message. @return false at the end
  bool next() noexcept;
  /// Moves to the message with this queue offset. @return false if it has none such, or has passed it
  bool seek(std::int64_t queue_offset) noexcept;
  /// With its own offset, position, flag, body and properties; size and checksum are the record's.
  const MessageView& message() const noexcept { return message_; }
  /// Appends the message's properties and those that the batch shares.
  void append_properties(std::string& out);
  /// Appends the message as a record of its own, with all of its properties.
  void append_record(std::string& out);
  /// The messages of a compressed batch point into this, and not into the record.
  std::shared_ptr<const void> inflated() const noexcept { return opened_; }

 private:
  struct Opened;

  std::shared_ptr<const Opened> opened_{};  ///< null for a plain batch
  std::span<const std::byte> entries_{};
  MessageView record_;
  MessageView message_;
  BatchReader reader_;
  std::int32_t count_ = 0;
  std::int32_t index_ = -1;
  std::string shared_{};
  bool shared_known_ = false;
  std::string scratch_{};
};

/// Calls use(const MessageView&) for each message of an inner batch, as InnerBatch::message() gives it,
/// or once for any other record.
template <class Use>
void for_each_message(const MessageView& record, const Use& use) {
  if ((record.sys_flag & sys_flag::kInnerBatch) != 0) [[unlikely]] {
    InnerBatch batch(record);
    while (batch.next()) {
      use(batch.message());
    }
    if (batch.count() > 0) {
      return;
    }
  }
  use(record);
}

}  // namespace tenon::proto

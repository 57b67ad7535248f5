#include "log/reserve.h"

#include "tables/topics.h"

#include "tenon/host/plugin_registry.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"
#include "tenon/record/convert.h"

#include <algorithm>

namespace tenon::broker {
namespace {

constexpr std::uint64_t kWholeDiskX100 = 10'000;
/// For a storage that does not say how large its disk is.
constexpr std::uint64_t kAssumedRoomBytes = std::uint64_t{64} << 20;
/// The room that is left must be so many times what sends of one kind have taken.
constexpr std::uint64_t kRoomPerSentByte = 3;
/// Journals get this part of the reserve, up to a size.
constexpr std::uint64_t kLastShare = 3;
constexpr std::uint64_t kLastMaxBytes = std::uint64_t{256} << 20;

/// Whether it is a retry, a dead letter or a delivery, and no record that the broker keeps for itself.
bool is_message_copy(const tenon_record& record) {
  const std::string_view topic = host::text(record.topic);
  return topic == kScheduleTopic || !(proto::is_system_topic(topic) || topic.starts_with("TENON_"));
}

std::string_view addressed_topic(const tenon_record& send) {
  const std::string_view topic = host::text(send.topic);
  return topic == kScheduleTopic
             ? proto::find_property(record::text_of(send.properties), proto::prop::kRealTopic)
                   .value_or(topic)
             : topic;
}

}  // namespace

void Reserve::review(const tenon_retention_result& disk,
                     std::uint32_t full_pct,
                     std::uint64_t log_end) noexcept {
  // A Raft leader with room also stops producers for its followers.
  const std::uint64_t used_x100 =
      std::min<std::uint64_t>(std::max(disk.disk_pct_x100, full_pct * 100), kWholeDiskX100);
  room_bytes_ = disk.disk_bytes == 0
                    ? kAssumedRoomBytes
                    : disk.disk_bytes / kWholeDiskX100 * (kWholeDiskX100 - used_x100);
  room_end_ = log_end + room_bytes_;
  last_bytes_ = std::min(disk.disk_bytes / 100 * (100 - full_pct) / kLastShare, kLastMaxBytes);
  freed_bytes_ += disk.bytes;
  full_ = (disk.health & TENON_HEALTH_DISK_FULL) != 0;
}

bool Reserve::admits(const tenon_record& send) noexcept {
  const std::uint64_t freed = freed_bytes_.exchange(0);
  retry_bytes_ -= std::min(retry_bytes_, freed);
  journal_bytes_ -= std::min(journal_bytes_, freed);
  const std::string_view topic = addressed_topic(send);
  if (topic == proto::kLettersJournal) {
    return journal_bytes_ * kRoomPerSentByte < room_bytes_;
  }
  return proto::holds_failed_messages(topic) && retry_bytes_ * kRoomPerSentByte < room_bytes_;
}

void Reserve::take(const tenon_record& send, std::uint64_t bytes) noexcept {
  (addressed_topic(send) == proto::kLettersJournal ? journal_bytes_ : retry_bytes_) += bytes;
}

bool Reserve::admits_own(std::span<const tenon_record> records,
                         std::uint64_t log_end,
                         bool frees_head) const noexcept {
  return log_end + last_bytes_ / (frees_head ? 2 : 1) < room_end_ || last_bytes_ == 0 ||
         std::ranges::none_of(records, is_message_copy);
}

}  // namespace tenon::broker

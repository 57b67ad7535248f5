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
/// The room that is left must be so many times what sends have taken. Dead letters can thus still be
/// discarded when retries have had their share.
constexpr std::uint64_t kRoomPerRetryByte = 3;
constexpr std::uint64_t kRoomPerJournalByte = 2;

std::string_view addressed_topic(const tenon_record& send) {
  const std::string_view topic = host::text(send.topic);
  return topic == kScheduleTopic
             ? proto::find_property(record::text_of(send.properties), proto::prop::kRealTopic)
                   .value_or(topic)
             : topic;
}

}  // namespace

void Reserve::review(const tenon_retention_result& disk, std::uint32_t full_pct) noexcept {
  // A Raft leader with room also stops producers for its followers.
  const std::uint64_t used_x100 =
      std::min<std::uint64_t>(std::max(disk.disk_pct_x100, full_pct * 100), kWholeDiskX100);
  room_bytes_ = disk.disk_bytes == 0
                    ? kAssumedRoomBytes
                    : disk.disk_bytes / kWholeDiskX100 * (kWholeDiskX100 - used_x100);
  freed_bytes_ += disk.bytes;
  full_ = (disk.health & TENON_HEALTH_DISK_FULL) != 0;
}

bool Reserve::admits(const tenon_record& send) noexcept {
  taken_bytes_ -= std::min(taken_bytes_, freed_bytes_.exchange(0));
  const std::string_view topic = addressed_topic(send);
  if (topic == proto::kLettersJournal) {
    return taken_bytes_ * kRoomPerJournalByte < room_bytes_;
  }
  return proto::holds_failed_messages(topic) && taken_bytes_ * kRoomPerRetryByte < room_bytes_;
}

}  // namespace tenon::broker

// How a RocketMQ 5 broker remembers popped messages: JSON records for its revive topic, which wait in
// the timer topic until the invisible time is over.
//
//   every record   c group, t topic, q queue, pt pop time
//   tag ck         a check point: the offsets so + d[i] (without d: n from so on) were popped and are
//                  invisible for `it` ms; bit i of bm: acknowledged; rp: how often it was rewritten
//   tag ack        ao was acknowledged
//   tag bAck       those of aol were
#pragma once

#include "tenon/base/result.h"

#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::feature {

struct ReviveQueue {
  std::string group{};
  std::string topic{};
  std::int32_t id = 0;
  friend auto operator<=>(const ReviveQueue&, const ReviveQueue&) = default;
};

struct ReviveRecord {
  bool check_point = false;  ///< else an acknowledgement
  ReviveQueue queue{};
  std::int64_t pop_ms = 0;
  std::int64_t invisible_ms = 0;
  std::int64_t rewrites = 0;
  std::vector<std::int64_t> offsets{};  ///< none is negative
};

/// @return kInvalid with the reason
Result<ReviveRecord> parse_revive_record(std::string_view tag, std::string_view body);

/// Joins check points with what settles them, which must be told after them.
class Unacknowledged {
 public:
  struct Message {
    std::int64_t offset = 0;
    std::int64_t pop_ms = 0;
    std::int64_t visible_ms = 0;
  };

  void add(const ReviveRecord& check_point);
  /// By an acknowledgement, or by a check point whose messages RocketMQ has copied to a retry topic.
  void settle(const ReviveRecord& record);
  /// By offset; of several pops of one message, the last.
  std::map<ReviveQueue, std::vector<Message>> messages() const;

 private:
  struct Hold {
    std::int64_t visible_ms = 0;
    std::int64_t rewrites = 0;
  };
  using Pop = std::pair<std::int64_t, std::int64_t>;  ///< offset, pop time
  std::map<ReviveQueue, std::map<Pop, Hold>> queues_{};
};

}  // namespace tenon::feature

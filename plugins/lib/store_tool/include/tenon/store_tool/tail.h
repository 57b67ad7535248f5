// The messages of a cut tail (tenon/proto/cut_tail.h), as a producer would have to send them.
#pragma once

#include "tenon/proto/message.h"

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::store_tool {

/// Where a delayed, scheduled or half message waits.
struct WaitingEntry {
  std::string_view topic{};
  std::int32_t queue_id = 0;
  std::int64_t offset = 0;
  auto operator<=>(const WaitingEntry&) const = default;
};

struct TailMessage {
  proto::MessageView stored{};  ///< the record, or one message of its batch
  std::string_view topic{};
  std::int32_t queue_id = 0;
  std::int32_t sys_flag = 0;
  std::string properties{};
  /// A broker that has this entry delivers the message by itself.
  std::optional<WaitingEntry> origin{};
};

/// The bytes must outlive it. Thread: one.
class Tail {
 public:
  Tail(std::span<const std::byte> bytes, std::uint64_t begin);

  /// Gives each message once, in its last state, unless it was rolled back or recalled.
  /// @return the number of damaged places
  std::uint64_t for_each(const std::function<void(const TailMessage&)>& use) const;
  std::uint64_t begin() const noexcept { return begin_; }
  /// The position at which the tail itself deletes the topic last, or 0.
  std::uint64_t deleted_at(std::string_view topic) const;

 private:
  void survey(const proto::MessageView& m);
  bool has_ended(const proto::MessageView& m) const;

  std::span<const std::byte> bytes_;
  std::uint64_t begin_;
  std::set<WaitingEntry> ended_{};
  std::map<std::int64_t, std::int64_t> last_copy_{};  ///< by the offset of the first half message
  std::set<std::int64_t> committed_{};                ///< positions of half messages
  std::set<std::pair<std::string_view, std::string_view>> recalled_{};  ///< topic and id
  std::map<std::string, std::uint64_t, std::less<>> deleted_{};
};

}  // namespace tenon::store_tool

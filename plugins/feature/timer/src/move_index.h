// What the log says about moves between broker groups: which messages have come, which have left, and
// which must not leave because they are recalled. It is read when a move or a recall first needs it.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/proto/message.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

namespace tenon::feature {

/// The message in an envelope of the outbox; nothing if it is empty.
std::optional<proto::MessageView> enclosed_message(const proto::MessageView& envelope);

/// Memory: about 150 bytes for each moved message, until the next change of role. Thread: one at a time.
class MoveIndex {
 public:
  explicit MoveIndex(Broker& broker)
      : broker_(&broker) {}

  // Both read on for a short time. @return whether to the end
  bool read_timer();
  bool read_outbox();

  /// @param phys  of its record in this log, like the next
  void note_arrival(const proto::MessageView& message, std::uint64_t phys);
  void note_departure(const proto::MessageView& message,
                      std::uint64_t phys,
                      std::string_view target);

  // After read_timer().
  bool has_arrived(const proto::MessageView& message) const;
  bool is_recalled(const proto::MessageView& message, std::int64_t due_ms) const;
  /// The last move of the message with this recall_key() and TIMER_OUT_MS: where it went, or an empty
  /// name if it came here. Nothing if it has not moved.
  std::optional<std::string_view> last_move(std::string_view key, std::int64_t out_ms) const;

 private:
  using Scheduled = std::pair<std::size_t, std::int64_t>;  ///< hash of recall_key(), TIMER_OUT_MS
  struct Move {
    std::uint64_t phys = 0;
    std::string target{};
  };

  template <class Note>
  bool read_on(std::string_view topic, std::int64_t& offset, const Note& note);
  void note_move(const proto::MessageView& message, Move move);

  Broker* broker_;
  std::int64_t timer_offset_ = 0;
  std::int64_t outbox_offset_ = 0;
  std::set<std::string, std::less<>> arrived_{};  ///< values of proto::kMovedFrom
  std::set<Scheduled> recalls_{};
  std::map<Scheduled, Move> moves_{};
};

}  // namespace tenon::feature

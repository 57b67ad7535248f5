// What is stored about dead letters, by the tool and by the broker. A queue cannot forget single
// messages, so what became of them is recorded beside it, on the same broker:
//
// - The offset of the group proto::kLettersGroup: all in front of it are dealt with.
// - Messages in the topic proto::kLettersJournal, tagged with the consumer group. They are younger than
//   their dead letters, so retention deletes them later. The body {"queue":0,"state":"resent",
//   "offsets":[[3,5]]} is about the offsets from 3 to before 5. An entry in front of a queue's first
//   letter is about deleted ones, whose offsets may be in use again.
//
// The broker carries a pending letter forward, so that it does not hold the log. The copy has the
// original's position in the log plus 1 as its prepared offset.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::letters {

/// Of a copy: when its first record was stored, in epoch ms. The name ends with the version.
inline constexpr std::string_view kDiedAt = "TENON_DIED_AT_1";
/// The offset of this consumer group is the number of copies that a queue has ever had.
inline constexpr std::string_view kCopiesGroup = "tenon_cli_dlq_copies";
/// The broker's entries have that number too, because a crash can lose the last commits.
inline constexpr std::string_view kCopies = "TENON_COPIES_1";

/// When a record became a dead letter.
std::int64_t died_ms(std::string_view properties, std::int64_t store_ms);

/// kCarried: a later record of the queue has taken its place.
enum class State : std::uint8_t { kPending, kResent, kDiscarded, kCarried };
std::string_view to_string(State state) noexcept;

struct Mark {
  std::int64_t begin = 0;
  std::int64_t end = 0;
  State state = State::kResent;
  friend bool operator==(const Mark&, const Mark&) = default;
};
/// Extends the last run if it ends at that offset. A new run is pending.
void append_offset(std::vector<Mark>& runs, std::int64_t offset);

using Marks = std::map<std::int64_t, Mark>;  ///< by their end; none overlap
/// Takes the place of what earlier marks say of these offsets.
void add_mark(Marks& marks, const Mark& mark);
std::int64_t first_unmarked(const Marks& marks, std::int64_t from);

struct Entry {
  std::int64_t queue = 0;
  std::vector<Mark> marks{};
};
/// The bodies of as many entries as the runs need, whatever state these have.
std::vector<std::string> encode_entries(std::int64_t queue,
                                        State state,
                                        std::span<const Mark> runs);
/// An unknown state counts as discarded.
std::optional<Entry> decode_entry(std::string_view body);

}  // namespace tenon::letters

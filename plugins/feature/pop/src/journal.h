// The bytes of the journal; ../README.md describes them.
#pragma once

#include "member_filter.h"
#include "window.h"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::pop {

inline constexpr std::uint8_t kJournalVersion = 1;
/// A record is full from here on, so that it fits into any segment.
inline constexpr std::size_t kJournalRecordBytes = std::size_t{16} << 10;

enum class EventType : std::uint8_t { kBegin = 1, kEnd, kOpen, kHold, kAdvance, kSettle, kRetire };

/// Each type uses some of the members.
struct Event {
  EventType type = EventType::kEnd;
  std::uint64_t window = 0;
  std::int64_t offset = 0;   ///< of kOpen and kAdvance: next
  std::int64_t count = 0;    ///< of kHold: so many offsets in a row; 0 = a filter
  std::int64_t highest = 0;  ///< of kBegin: pop time; of kOpen: next
  Place place{};
  Delivery delivery{};  ///< without due_ms and lease
  std::string_view owner{};
};

/// Collects events as bodies of records.
class JournalWriter {
 public:
  void begin(std::int64_t highest_pop_ms);
  void end();
  void open(const Window& window);
  void hold(std::uint64_t window, std::int64_t offset, const Delivery& delivery);
  /// All filters of the window's consumer group for its topic.
  void filters(std::uint64_t window, const MemberFilters& all);
  void advance(std::uint64_t window, std::int64_t next);
  void settle(std::uint64_t window, std::int64_t offset);
  void retire(std::uint64_t window);

  bool empty() const noexcept { return records_.empty(); }
  std::vector<std::string> take() noexcept;

 private:
  /// The last event, if it is a kHold, which ends with its count in one byte.
  struct Run {
    std::uint64_t window = 0;
    std::int64_t next = 0;
    Delivery delivery{};
  };
  std::string& start(EventType type);

  std::vector<std::string> records_{};
  std::optional<Run> run_{};
};

/// Views into `record`. @return nothing if it is damaged or of another version
std::optional<std::vector<Event>> decode_journal_record(std::string_view record);

}  // namespace tenon::pop

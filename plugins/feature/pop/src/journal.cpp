#include "journal.h"

#include "tenon/base/fields.h"

#include <algorithm>
#include <utility>

namespace tenon::pop {
namespace {

constexpr char kRunMax = 127;
/// A longer expression is journaled as one that matches all, so that the record fits into any segment.
constexpr std::size_t kFilterTextMax = kJournalRecordBytes / 2;
/// Of offsets and times, so that no sum of two overflows.
constexpr std::int64_t kNumberMax = INT64_MAX / 4;

template <class... Numbers>
void put_numbers(std::string& out, Numbers... numbers) {
  for (std::uint64_t rest : {static_cast<std::uint64_t>(numbers)...}) {
    for (; rest >= 0x80; rest >>= 7) {
      out.push_back(static_cast<char>(rest | 0x80));
    }
    out.push_back(static_cast<char>(rest));
  }
}

void put_text(std::string& out, std::string_view text) {
  put_numbers(out, text.size());
  out.append(text);
}

/// The numbers of the journal have seven bits in each byte.
class EventReader : private FieldCursor {
 public:
  using FieldCursor::failed;
  using FieldCursor::FieldCursor;
  bool more() const noexcept { return !rest().empty(); }

  std::uint64_t bits() noexcept {
    std::uint64_t value = 0;
    for (int shift = 0; shift < 64 && more(); shift += 7) {
      const auto byte = next<std::uint8_t>();
      value |= std::uint64_t{byte & 0x7fU} << shift;
      if (byte < 0x80) {
        return value;
      }
    }
    return fail();
  }
  std::int64_t number(std::int64_t max = kNumberMax) noexcept {
    const std::uint64_t value = bits();
    return static_cast<std::int64_t>(std::cmp_greater(value, max) ? fail() : value);
  }
  std::string_view text() noexcept { return take(bits()); }
  std::uint64_t fail() noexcept {
    require(false);
    return 0;
  }
};

void read_event(EventReader& in, Event& e) {
  e.type = static_cast<EventType>(in.number(UINT8_MAX));
  if (e.type != EventType::kBegin && e.type != EventType::kEnd) {
    e.window = static_cast<std::uint64_t>(in.number());
  }
  switch (e.type) {
    case EventType::kBegin:
      e.highest = in.number();
      return;
    case EventType::kOpen:
      e.offset = in.number();
      e.highest = in.number();
      e.place.source.kind = static_cast<Kind>(in.number(static_cast<std::int64_t>(Kind::kLite)));
      e.place.source.queue_id = static_cast<std::int32_t>(in.number(INT32_MAX));
      e.place.group = in.text();
      e.place.topic = in.text();
      e.place.source.lite = in.text();
      return;
    case EventType::kHold:
      e.delivery.pop_ms = in.number();
      e.delivery.first_pop_ms = in.number();
      e.delivery.invisible_ms = in.number();
      e.delivery.attempts = static_cast<std::uint32_t>(in.number(INT32_MAX));
      e.delivery.attempt_id = in.bits();
      e.owner = in.text();
      e.offset = in.number();
      e.count = in.number(kRunMax);
      return;
    case EventType::kAdvance:
    case EventType::kSettle:
      e.offset = in.number();
      return;
    case EventType::kEnd:
    case EventType::kRetire:
      return;
  }
  in.fail();
}

}  // namespace

std::string& JournalWriter::start(EventType type) {
  run_.reset();
  if (records_.empty() || records_.back().size() >= kJournalRecordBytes) {
    records_.emplace_back(1, static_cast<char>(kJournalVersion));
  }
  put_numbers(records_.back(), type);
  return records_.back();
}

void JournalWriter::begin(std::int64_t highest_pop_ms) {
  put_numbers(start(EventType::kBegin), highest_pop_ms);
}

void JournalWriter::end() {
  start(EventType::kEnd);
}

void JournalWriter::open(const Window& window) {
  std::string& out = start(EventType::kOpen);
  const Place& place = window.place();
  put_numbers(
      out, window.id(), window.next(), window.highest(), place.source.kind, place.source.queue_id);
  put_text(out, place.group);
  put_text(out, place.topic);
  put_text(out, place.source.lite);
}

void JournalWriter::hold(std::uint64_t window, std::int64_t offset, const Delivery& d) {
  if (run_ && run_->window == window && run_->next == offset && run_->delivery == d &&
      records_.back().back() < kRunMax) {
    ++records_.back().back();
    ++run_->next;
    return;
  }
  std::string& out = start(EventType::kHold);
  put_numbers(out, window, d.pop_ms, d.first_pop_ms, d.invisible_ms, d.attempts, d.attempt_id);
  put_text(out, d.lease != nullptr ? std::string_view(d.lease->owner) : std::string_view());
  put_numbers(out, offset, 1);
  run_ = Run{window, offset + 1, d};
}

/// A release that knows no filters reads each as a hold of no message.
void JournalWriter::filters(std::uint64_t window, const MemberFilters& all) {
  for (std::size_t index = 0; index < all.size(); ++index) {
    const Filter& filter = all[index].filter;
    std::string& out = start(EventType::kHold);
    put_numbers(out, window, 0, 0, 0, 0, 0);
    put_text(out,
             filter.text.size() > kFilterTextMax ? "TAG\n*" : filter.type + '\n' + filter.text);
    put_numbers(out, index, 0);
  }
}

void JournalWriter::advance(std::uint64_t window, std::int64_t next) {
  put_numbers(start(EventType::kAdvance), window, next);
}

void JournalWriter::settle(std::uint64_t window, std::int64_t offset) {
  put_numbers(start(EventType::kSettle), window, offset);
}

void JournalWriter::retire(std::uint64_t window) {
  put_numbers(start(EventType::kRetire), window);
}

std::vector<std::string> JournalWriter::take() noexcept {
  run_.reset();
  return std::exchange(records_, {});
}

std::optional<std::vector<Event>> decode_journal_record(std::string_view record) {
  EventReader in(record);
  if (in.bits() != kJournalVersion) {
    return std::nullopt;
  }
  std::vector<Event> events;
  while (in.more()) {
    read_event(in, events.emplace_back());
  }
  return in.failed() ? std::nullopt : std::optional(std::move(events));
}

}  // namespace tenon::pop

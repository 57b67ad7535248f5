#include "tenon/letters/journal.h"

#include "tenon/proto/command.h"
#include "tenon/proto/json.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <array>
#include <iterator>

namespace tenon::letters {
namespace {

/// Keeps an entry of the journal far below the size limit of a message.
constexpr std::size_t kMarksPerEntry = 4096;

}  // namespace

std::int64_t died_ms(std::string_view properties, std::int64_t store_ms) {
  const auto first = proto::parse_long(proto::find_property(properties, kDiedAt).value_or(""));
  return first && *first > 0 ? std::min(*first, store_ms) : store_ms;
}

std::string_view to_string(State state) noexcept {
  return std::array{"pending", "resent", "discarded", "carried"}[static_cast<std::size_t>(state)];
}

void append_offset(std::vector<Mark>& runs, std::int64_t offset) {
  if (runs.empty() || runs.back().end != offset) {
    runs.push_back({offset, offset, State::kPending});
  }
  ++runs.back().end;
}

void add_mark(Marks& marks, const Mark& mark) {
  if (mark.begin >= mark.end) {
    return;
  }
  for (auto it = marks.upper_bound(mark.begin); it != marks.end() && it->second.begin < mark.end;) {
    Mark& old = it->second;
    if (old.begin < mark.begin) {
      marks[mark.begin] = {old.begin, mark.begin, old.state};
    }
    old.begin = mark.end;
    it = old.begin < old.end ? std::next(it) : marks.erase(it);
  }
  marks[mark.end] = mark;
}

std::int64_t first_unmarked(const Marks& marks, std::int64_t from) {
  for (auto it = marks.upper_bound(from); it != marks.end() && it->second.begin <= from; ++it) {
    from = it->second.end;
  }
  return from;
}

std::vector<std::string> encode_entries(std::int64_t queue,
                                        State state,
                                        std::span<const Mark> runs) {
  std::vector<std::string> bodies;
  for (std::size_t at = 0; at < runs.size(); at += kMarksPerEntry) {
    proto::JsonWriter out(bodies.emplace_back());
    out.begin_object().member("queue", queue).member("state", to_string(state));
    out.key("offsets").begin_array();
    for (const Mark& run : runs.subspan(at, std::min(kMarksPerEntry, runs.size() - at))) {
      out.begin_array().value(run.begin).value(run.end).end_array();
    }
    out.end_array().end_object();
  }
  return bodies;
}

std::optional<Entry> decode_entry(std::string_view body) {
  const auto document = proto::JsonDocument::parse(body);
  const proto::JsonNode root = document.has_value() ? document.value().root() : proto::JsonNode();
  const auto queue = root["queue"].integer();
  if (!queue) {
    return std::nullopt;
  }
  State state = State::kDiscarded;
  for (const State known : {State::kResent, State::kCarried}) {
    state = root["state"].string() == to_string(known) ? known : state;
  }
  Entry entry{.queue = *queue};
  const proto::JsonNode runs = root["offsets"];
  for (std::size_t i = 0; i < runs.size(); ++i) {
    entry.marks.push_back(
        {runs.at(i).at(0).integer().value_or(0), runs.at(i).at(1).integer().value_or(0), state});
  }
  return entry;
}

}  // namespace tenon::letters

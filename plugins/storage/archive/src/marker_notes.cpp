#include "tenon/archive/marker_notes.h"

#include "tenon/proto/properties.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <charconv>

namespace tenon::archive {
namespace {

constexpr std::string_view kEmptyNote = "EMPTY";
constexpr std::string_view kCheckedNote = "CHECKED";
constexpr std::string_view kDeletedNote = "DELETED";  ///< lines of position, blank and topic
constexpr std::string_view kUnreadNote = "UNREAD";    ///< a topic on each line
constexpr std::string_view kAnyTopic = "*";
constexpr std::size_t kNoteBytesBesideName = 22;
/// What the properties of a message leave beside the deletions.
constexpr std::size_t kUnreadMaxBytes = 2500;

std::string_view take_line(std::string_view& lines) {
  const std::string_view line = lines.substr(0, lines.find('\n'));
  lines.remove_prefix(std::min(lines.size(), line.size() + 1));
  return line;
}

bool parse_position(std::string_view text, std::uint64_t& phys) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), phys);
  return error == std::errc{} && end == text.data() + text.size();
}

bool fits_a_note(std::string_view topic) {
  return !topic.empty() && std::ranges::none_of(topic, [](unsigned char c) { return c < ' '; });
}

}  // namespace

bool MarkerNotes::carries(std::string_view topic, std::uint64_t phys) const {
  const auto found = deleted.find(topic);
  return found != deleted.end() && found->second >= phys;
}

void MarkerNotes::add(const DeletedTopics& more, std::size_t bytes_max) {
  std::size_t bytes = 0;
  for (const auto& [topic, phys] : deleted) {
    bytes += topic.size() + kNoteBytesBesideName;
  }
  for (const auto& [topic, phys] : more) {
    if (const auto found = deleted.find(topic); found != deleted.end()) {
      found->second = std::max(found->second, phys);
    } else if (bytes + topic.size() + kNoteBytesBesideName <= bytes_max && fits_a_note(topic)) {
      bytes += topic.size() + kNoteBytesBesideName;
      deleted.emplace(topic, phys);
    } else {
      checked_phys = std::min(checked_phys, phys);
    }
  }
}

void MarkerNotes::add_unread(std::string_view topic) {
  unread.emplace(topic);
  std::size_t bytes = 0;
  for (const std::string& name : unread) {
    bytes += name.size() + 1;
  }
  if (bytes > kUnreadMaxBytes || !fits_a_note(topic) || unread.contains(kAnyTopic)) {
    unread = {std::string(kAnyTopic)};
  }
}

bool MarkerNotes::may_have_unread(std::string_view topic) const {
  return unread.contains(topic) || unread.contains(kAnyTopic);
}

std::string MarkerNotes::properties() const {
  std::string text;
  if (empty) {
    proto::append_property(text, kEmptyNote, "true");
  }
  if (checked_phys > 0) {
    proto::append_property(text, kCheckedNote, std::to_string(checked_phys));
  }
  std::string lines;
  for (const auto& [topic, phys] : deleted) {
    lines += fmt::format("{}{} {}", lines.empty() ? "" : "\n", phys, topic);
  }
  if (!lines.empty()) {
    proto::append_property(text, kDeletedNote, lines);
  }
  if (!unread.empty()) {
    proto::append_property(text, kUnreadNote, fmt::to_string(fmt::join(unread, "\n")));
  }
  return text;
}

MarkerNotes parse_marker_notes(std::string_view properties) {
  MarkerNotes notes;
  notes.empty = proto::find_property(properties, kEmptyNote) == "true";
  if (!parse_position(proto::find_property(properties, kCheckedNote).value_or("0"),
                      notes.checked_phys)) {
    return {};
  }
  std::string_view lines = proto::find_property(properties, kDeletedNote).value_or("");
  while (!lines.empty()) {
    const std::string_view line = take_line(lines);
    const std::string_view number = line.substr(0, line.find(' '));
    const std::string_view topic = line.substr(std::min(line.size(), number.size() + 1));
    if (!fits_a_note(topic) || !parse_position(number, notes.deleted[std::string(topic)])) {
      return {};
    }
  }
  for (lines = proto::find_property(properties, kUnreadNote).value_or(""); !lines.empty();) {
    notes.add_unread(take_line(lines));
  }
  return notes;
}

}  // namespace tenon::archive

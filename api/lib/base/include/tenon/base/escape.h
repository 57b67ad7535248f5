// Text from outside, made safe for a terminal or a log: it cannot begin a line, move the cursor or
// turn the direction of writing. Thread: any.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace tenon {

/// Writes control characters, line separators and bidirectional controls as \n, \r, \t or \u001b,
/// and bytes that are not UTF-8 as \xff. Applying it twice changes nothing more.
/// @param keep  ASCII control characters to leave as they are
std::string escape_controls(std::string_view text, std::string_view keep = {});

/// Writes only the bytes that are not UTF-8 as \xff, for a format that cannot carry them.
std::string escape_non_utf8(std::string_view text);

/// As escape_controls(), between double quotes, with quotes and backslashes escaped too. For UTF-8
/// input this is a JSON string.
std::string quote_text(std::string_view text);

/// A value in a line of key=value pairs: as it is if it is one plain word, otherwise quoted.
std::string quote_if_needed(std::string_view text);

/// One word of a suggested command: as it is if no shell reads more into it, otherwise quoted.
std::string quote_for_shell(std::string_view text);

/// A client's text for a log line or a remark: on one line, and cut if it is long.
std::string excerpt(std::string_view text, std::size_t max_bytes = 160);

}  // namespace tenon

// Text as people save and type it.
#pragma once

#include "tenon/base/result.h"

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

namespace tenon {

bool is_utf8(std::string_view bytes) noexcept;

/// Without UTF-8's byte order mark, and otherwise unchecked: for stored files and message bodies,
/// which may hold any bytes. @return kInvalid for the mark of UTF-16
Result<std::string_view> skip_byte_order_mark(std::string_view bytes);

/// kKeep is for a reader that checks the values itself, so that comments may be in any encoding.
enum class IfNotUtf8 : std::uint8_t { kReject, kKeep };

/// The bytes of a UTF-8 file without a byte order mark and with "\n" as line end. Thread: any.
/// @return kInvalid with the cause and the remedy for any other encoding, and for a NUL character
Result<std::string> decode_text(std::string_view bytes, IfNotUtf8 policy = IfNotUtf8::kReject);

/// decode_text() of a file. Thread: any; blocks on the disk.
/// @return also kNotFound, kIo and kLimit; each text names the file
Result<std::string> load_text(const std::filesystem::path& path,
                              std::size_t max_bytes,
                              IfNotUtf8 policy = IfNotUtf8::kReject);

/// Without white space at either end, including no-break, zero-width and ideographic spaces.
std::string_view trim_blanks(std::string_view text);

std::string ascii_lower(std::string_view text);

/// The trimmed, non-empty parts between any of the separators.
std::vector<std::string> split_list(std::string_view text, std::string_view separators);

/// "a:9876;b:9876". As in RocketMQ, a prefix such as "http://" is dropped.
std::vector<std::string> split_name_servers(std::string_view text);

}  // namespace tenon

#include "tenon/base/json_file.h"

#include "tenon/base/crc32.h"
#include "tenon/base/log.h"
#include "tenon/base/text.h"

#include <fmt/format.h>

#include <array>
#include <string>

#include <sys/xattr.h>

namespace tenon {
namespace {

/// RocketMQ's format has no place for a checksum, and operators edit these files. So an extended attribute
/// holds the modification time and the CRC: an edit changes both, a failing disk only the CRC.
constexpr const char* kChecksumAttribute = "user.tenon.checksum";

std::string checksum_attribute_of(const std::filesystem::path& path, std::string_view text) {
  std::error_code ec;
  return fmt::format("{} {:08x}",
                     std::filesystem::last_write_time(path, ec).time_since_epoch().count(),
                     crc32(std::as_bytes(std::span(text))));
}

bool has_changed_unwritten(const std::filesystem::path& path, std::string_view text) {
  std::array<char, 64> bytes{};
  if (::getxattr(path.c_str(), kChecksumAttribute, bytes.data(), bytes.size() - 1) <= 0) {
    return false;
  }
  const std::string_view saved = bytes.data();
  const std::string now = checksum_attribute_of(path, text);
  return saved != now && saved.starts_with(now.substr(0, now.find(' ') + 1));
}

/// @return kNotFound, kEmpty, or kCorrupt or kIo with the cause
Result<> parse_file(const std::filesystem::path& path,
                    const std::function<Result<>(std::string_view)>& parse) {
  auto text = read_text_file(path);
  if (text.has_error()) {
    return text.error().code == Errc::kNotFound ? Error{Errc::kNotFound, "it does not exist"}
                                                : std::move(text).error();
  }
  if (text.value().empty()) {
    return Error{Errc::kEmpty, "it is empty"};
  }
  if (auto parsed = parse(text.value()); parsed.has_error()) {
    return Error{Errc::kCorrupt, parsed.error().detail};
  }
  return ok();
}

}  // namespace

Result<std::string> read_text_file(const std::filesystem::path& path) {
  TENON_TRY(auto text, read_whole_file(path));
  if (!text.empty() && has_changed_unwritten(path, text)) {
    return Error{Errc::kCorrupt,
                 "its checksum differs, though nobody has written it; check the disk"};
  }
  const auto plain = skip_byte_order_mark(text);
  if (!plain) {
    return Error{Errc::kCorrupt, fmt::format("{}: {}", path.string(), plain.error().detail)};
  }
  text.erase(0, text.size() - plain.value().size());
  return text;
}

Result<> load_json_file(const std::filesystem::path& path,
                        const std::function<Result<>(std::string_view)>& parse,
                        IfEmpty if_empty) {
  const auto file = parse_file(path, parse);
  if (file.has_value()) {
    return ok();
  }
  const std::filesystem::path bak = path.string() + ".bak";
  const auto backup = parse_file(bak, parse);
  if (backup.has_value()) {
    log_warn("broker",
             "configuration file unreadable, using its backup, which may lack the last changes "
             "file={} reason=\"{}\"",
             path.string(),
             file.error().detail);
    return ok();
  }
  const auto both = [&](auto test) { return test(file.error().code) && test(backup.error().code); };
  if (both([](Errc code) { return code == Errc::kNotFound; })) {
    return ok();
  }
  const std::string cause = fmt::format("{} is unusable ({}), and so is its backup {} ({})",
                                        path.string(),
                                        file.error().detail,
                                        bak.filename().string(),
                                        backup.error().detail);
  if (if_empty == IfEmpty::kWarn &&
      both([](Errc code) { return code == Errc::kNotFound || code == Errc::kEmpty; })) {
    log_warn("broker", "{}; starting without what it held", cause);
    return ok();
  }
  return Error{Errc::kCorrupt,
               cause + "; restore it, or move the damaged files away to start without them"};
}

Result<> save_json_file(const std::filesystem::path& path, std::string_view text) {
  TENON_TRY(replace_file(path, text, {.make_directory = true, .keep_backup = true}));
  const std::string value = checksum_attribute_of(path, text);
  // Where the file system takes none, the file is read unchecked, like one of RocketMQ's.
  static_cast<void>(::setxattr(path.c_str(), kChecksumAttribute, value.data(), value.size(), 0));
  return ok();
}

Result<> JsonFile::load(const std::function<Result<>(std::string_view)>& parse) const {
  return load_json_file(path_, parse);
}

Result<> JsonFile::save_if_changed(const std::function<std::string()>& text) {
  const std::scoped_lock lock(save_mutex_);
  const std::uint64_t changes = changes_.load(std::memory_order_acquire);
  if (changes == saved_) {
    return ok();
  }
  TENON_TRY(save_json_file(path_, text()));
  saved_ = changes;
  return ok();
}

}  // namespace tenon

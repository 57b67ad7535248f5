#include "log_tail.h"

#include "tenon/proto/properties.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <vector>

namespace tenon::store_file {

namespace {
constexpr std::string_view kZeroCountProperty = "TENON_ZERO_BYTES";
/// The largest folio: the page cache drops only whole ones.
constexpr std::uint64_t kRewriteStep = 2u << 20;

std::string zero_count_of(std::string_view text) {
  return std::to_string(std::ranges::count(text, '\0'));
}

/// Leaves out pages of zeros, which may be holes: a full disk has no blocks for them.
Result<> write_used_pages(const MappedFile& file,
                          std::uint64_t at,
                          std::span<const std::uint8_t> bytes) {
  const auto page_at = [&](std::size_t i) {
    return bytes.subspan(i).first(std::min(kPageBytes, bytes.size() - i));
  };
  for (std::size_t begin = 0, end = 0; begin < bytes.size(); begin = end + kPageBytes) {
    for (end = begin; end < bytes.size() && !is_zero(page_at(end));) {
      end += page_at(end).size();
    }
    const ssize_t written =
        end == begin
            ? 0
            : io().pwrite(file.fd(), &bytes[begin], end - begin, static_cast<off_t>(at + begin));
    if (const int error = written < 0 ? errno : ENOSPC;
        written != static_cast<ssize_t>(end - begin)) {
      return os_error("write " + file.path(), error);
    }
  }
  return ok();
}
}  // namespace

bool has_zero_sector(std::string_view text) noexcept {
  static constexpr std::array<char, kSectorBytes> kZeros{};
  return text.find('\0') != std::string_view::npos &&
         ::memmem(text.data(), text.size(), kZeros.data(), kZeros.size()) != nullptr;
}

std::string with_zeros_counted(std::string_view properties) {
  std::string text = proto::without_property(properties, kZeroCountProperty);
  proto::append_property(text, kZeroCountProperty, zero_count_of(text));
  return text;
}

bool is_torn(const MappedFile& file, const proto::MessageView& record) {
  const auto end = static_cast<std::uint64_t>(record.phys_offset + record.total_bytes);
  if (record.properties.empty() ? record.topic.ends_with('\0')
                                : record.properties.ends_with('\0')) {
    // Other brokers store such properties as they come. The next record in the sector shows that it is there.
    const std::uint64_t rest = (kSectorBytes - (end - file.base()) % kSectorBytes) % kSectorBytes;
    return is_zero({file.at(end), file.at(std::min(end + rest, file.end()))});
  }
  return has_zero_sector(record.properties) &&
         proto::find_property(record.properties, kZeroCountProperty) !=
             zero_count_of(record.properties);
}

Result<> write_again(const MappedFile& file, std::uint64_t from, std::uint64_t to) {
  const std::uint64_t end = std::min(page_up(to - file.base()), file.bytes());
  std::vector<std::uint8_t> copy;
  for (std::uint64_t at = page_down(from - file.base()); at < end; at += copy.size()) {
    const std::uint64_t step = at - at % kRewriteStep;
    copy.assign(file.data() + at, file.data() + std::min(end, step + kRewriteStep));
    // ext4 remembers with such a page that its block counts as written, and would never record that.
    file.forget(file.base() + step, file.base() + step + kRewriteStep);
    io().evict(file.fd(), static_cast<off_t>(step), kRewriteStep);
    TENON_TRY(write_used_pages(file, at, copy));
  }
  return ok();
}

}  // namespace tenon::store_file

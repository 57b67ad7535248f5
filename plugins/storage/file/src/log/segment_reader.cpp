#include "log/segment_reader.h"

#include <algorithm>
#include <cerrno>
#include <memory>
#include <optional>

#include <fcntl.h>
#include <unistd.h>

namespace tenon::store_file {

namespace {
constexpr std::uint64_t kReaderChunkBytes = 256u << 10;
}  // namespace

SegmentReader::SegmentReader(const MappedFile& file, From from)
    : file_(file),
      direct_(from == From::kDisk ? ::open(file.path().c_str(), O_RDONLY | O_DIRECT | O_CLOEXEC)
                                  : -1) {}

std::span<const std::uint8_t> SegmentReader::at(std::uint64_t pos, std::uint64_t bytes) {
  const std::uint64_t from = pos - file_.base();
  const std::uint64_t to = std::min(from + bytes, file_.bytes());
  if (data_ == nullptr || from < from_ || to > to_) {
    load(from, std::min(std::max(to, from + kReaderChunkBytes), file_.bytes()));
  }
  return {data_ + (from - from_), to - from};
}

void SegmentReader::load(std::uint64_t from, std::uint64_t to) {
  from_ = from - from % kPageBytes;
  to_ = (to + kPageBytes - 1) / kPageBytes * kPageBytes;
  buffer_.resize(std::max<std::size_t>(buffer_.size(), to_ - from_ + kPageBytes));
  data_ =
      &buffer_[kPageBytes - reinterpret_cast<std::uintptr_t>(buffer_.data()) % kPageBytes - 1] + 1;
  const auto read = [&](std::uint64_t at, std::uint64_t bytes) {
    std::uint8_t* into = data_ + (at - from_);
    const auto offset = static_cast<off_t>(at);
    ssize_t got = direct_.get() < 0 ? -1 : ::pread(direct_.get(), into, bytes, offset);
    if (got < 0 && (direct_.get() < 0 || errno != EIO)) {
      got = ::pread(file_.fd(), into, bytes, offset);
    }
    return got >= static_cast<ssize_t>(std::min(bytes, file_.bytes() - at));
  };
  if (from_ == to_ || read(from_, to_ - from_)) {
    return;
  }
  for (std::uint64_t page = from_; page < to_; page += kPageBytes) {
    if (!read(page, kPageBytes)) {
      std::fill_n(data_ + (page - from_), kPageBytes, std::uint8_t{0});
    }
  }
}

std::uint64_t SegmentReader::next_frame(std::uint64_t pos, std::uint64_t limit) {
  return store_format::next_frame(
      [this](std::uint64_t from, std::uint64_t bytes) { return at(from, bytes); },
      pos,
      limit,
      file_.end());
}

store_format::Segments segments_of(FileSet& files) {
  auto read = [&files, reader = std::make_shared<std::optional<SegmentReader>>()](
                  std::uint64_t pos, std::uint64_t bytes) -> std::span<const std::uint8_t> {
    const MappedFile* file = files.find(pos);
    if (file == nullptr) {
      return {};
    }
    if (!reader->has_value() || &reader->value().file() != file) {
      return reader->emplace(*file, SegmentReader::From::kCache).at(pos, bytes);
    }
    return reader->value().at(pos, bytes);
  };
  return {std::move(read), files.file_bytes(), files.first_base(), files.last_end()};
}

}  // namespace tenon::store_file

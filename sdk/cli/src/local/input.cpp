#include "local/input.h"

#include "tenon/base/text.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <string_view>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <unistd.h>

namespace tenon::app {

Result<std::unique_ptr<Input>> Input::open(const std::string& path, StopSignal& stop) {
  const bool standard = path == "-";
  const std::string name = standard ? "standard input" : "file " + path;
  const int fd = standard ? ::fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0)
                          : ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
  if (fd < 0) {
    return os_error(name + " cannot be read", errno);
  }
  return std::unique_ptr<Input>(new Input(fd, name, stop));
}

Input::Input(int fd, std::string name, StopSignal& stop)
    : fd_(fd),
      name_(std::move(name)),
      stop_(stop) {}

Input::~Input() {
  ::close(fd_);
}

Result<> Input::fill(std::size_t max_bytes) {
  constexpr int kPollMs = 100;
  buffer_.erase(0, std::exchange(taken_, 0));
  if (buffer_.size() > max_bytes) {
    return Error{Errc::kLimit,
                 fmt::format("{} has a message of more than {} bytes", name_, max_bytes)};
  }
  std::array<char, 64 * 1024> chunk{};
  while (!stop_.wait(std::chrono::milliseconds(0))) {
    pollfd in{fd_, POLLIN, 0};
    if (::poll(&in, 1, kPollMs) <= 0) {
      continue;
    }
    if (const ssize_t got = ::read(fd_, chunk.data(), chunk.size()); got >= 0) {
      buffer_.append(chunk.data(), static_cast<std::size_t>(got));
      ended_ = got == 0;
      return ok();
    }
    if (errno != EINTR && errno != EAGAIN) {
      return os_error(name_ + " cannot be read", errno);
    }
  }
  return Error{Errc::kCancelled, "interrupted while reading " + name_};
}

Result<std::string> Input::all(std::size_t max_bytes) {
  while (!ended_) {
    TENON_TRY(fill(max_bytes));
  }
  return std::move(buffer_);
}

Result<> Input::finish_line_end(std::size_t max_bytes) {
  if (!std::exchange(after_return_, false)) {
    return ok();
  }
  if (!ended_ && taken_ == buffer_.size()) {
    TENON_TRY(fill(max_bytes));
  }
  if (std::string_view(buffer_).substr(taken_).starts_with('\n')) {
    has_line_feeds_ = true;
    ++taken_;
  }
  return ok();
}

Result<std::optional<std::string>> Input::line(std::size_t max_bytes) {
  TENON_TRY(finish_line_end(max_bytes));
  const std::string_view ends = has_line_feeds_ ? "\n" : "\r\n";
  while (!ended_ && buffer_.find_first_of(ends, taken_) == std::string::npos) {
    TENON_TRY(fill(max_bytes));
  }
  if (taken_ == buffer_.size()) {
    return std::optional<std::string>();
  }
  const std::size_t end = std::min(buffer_.find_first_of(ends, taken_), buffer_.size());
  after_return_ = buffer_[end] == '\r';
  has_line_feeds_ = has_line_feeds_ || buffer_[end] == '\n';
  std::string_view text = std::string_view(buffer_).substr(taken_, end - taken_);
  taken_ = std::min(end + 1, buffer_.size());
  if (std::exchange(first_line_, false)) {
    const auto plain = skip_byte_order_mark(text);
    if (!plain) {
      return Error{Errc::kInvalid, name_ + ": " + plain.error().detail};
    }
    text = plain.value();
  }
  text.remove_suffix(text.ends_with('\r') ? 1 : 0);
  return std::optional<std::string>(text);
}

Result<std::string> read_password(const std::string& path,
                                  const std::string& what,
                                  StopSignal& stop) {
  constexpr std::size_t kPasswordFileMaxBytes = 4096;
  TENON_TRY(const auto input, Input::open(path, stop));
  TENON_TRY(const std::string bytes, input->all(kPasswordFileMaxBytes));
  const auto text = decode_text(bytes);
  if (!text) {
    return Error{Errc::kInvalid, fmt::format("{} {}: {}", what, path, text.error().detail)};
  }
  const std::vector<std::string> lines = split_list(text.value(), "\n");
  if (lines.size() != 1) {
    return Error{Errc::kInvalid, what + " must hold the password as its only line"};
  }
  return lines.front();
}

}  // namespace tenon::app

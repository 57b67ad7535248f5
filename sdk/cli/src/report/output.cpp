#include "report/output.h"

#include "support/exit_code.h"

#include "tenon/base/escape.h"
#include "tenon/base/result.h"

#include <climits>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <thread>

#include <fcntl.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <unistd.h>

namespace tenon::app {
namespace {

constexpr int kOutputPollMs = 100;

std::string& first_problem() {
  static std::string problem;
  return problem;
}

bool pipe_has_unread_bytes() {
  int unread = 0;
  return ::ioctl(STDOUT_FILENO, FIONREAD, &unread) == 0 && unread > 0;
}

bool wait_until_read(const std::function<bool()>& give_up) {
  constexpr std::chrono::milliseconds kLargePipePause{1};
  for (;;) {
    pollfd out{STDOUT_FILENO, POLLOUT, 0};
    ::poll(&out, 1, kOutputPollMs);
    if (!pipe_has_unread_bytes()) {
      return true;
    }
    if ((out.revents & POLLERR) != 0) {
      first_problem() = os_error("cannot write to standard output", EPIPE).detail;
      return false;
    }
    if (give_up()) {
      return false;
    }
    if ((out.revents & POLLOUT) != 0) {  // it was too full to shrink, or has other writers
      std::this_thread::sleep_for(kLargePipePause);
    }
  }
}

}  // namespace

bool write_output(std::string_view bytes, const std::function<bool()>& give_up) {
  while (!bytes.empty() && first_problem().empty()) {
    pollfd out{STDOUT_FILENO, POLLOUT, 0};
    if (::poll(&out, 1, kOutputPollMs) <= 0) {
      if (give_up && give_up()) {
        return false;
      }
      continue;
    }
    // A pipe that is ready takes PIPE_BUF bytes without blocking.
    const std::size_t size = give_up ? std::min<std::size_t>(bytes.size(), PIPE_BUF) : bytes.size();
    const ssize_t written = ::write(STDOUT_FILENO, bytes.data(), size);
    if (written >= 0) {
      bytes.remove_prefix(static_cast<std::size_t>(written));
    } else if (errno != EINTR && errno != EAGAIN) {
      first_problem() = os_error("cannot write to standard output", errno).detail;
    }
  }
  return first_problem().empty();
}

PacedOutput::PacedOutput()
    : pipe_bytes_(::fcntl(STDOUT_FILENO, F_GETPIPE_SZ)) {
  if (pipe_bytes_ > 0) {
    ::fcntl(STDOUT_FILENO, F_SETPIPE_SZ, PIPE_BUF);
  }
}

PacedOutput::~PacedOutput() {
  if (pipe_bytes_ > 0) {
    ::fcntl(STDOUT_FILENO, F_SETPIPE_SZ, pipe_bytes_);
  }
}

bool PacedOutput::write(std::string_view bytes, const std::function<bool()>& give_up) const {
  return write_output(bytes, give_up) && (pipe_bytes_ < 0 || wait_until_read(give_up));
}

int print_line(std::string_view text) {
  return write_output(escape_controls(text, "\n\t") + '\n') ? kExitOk : kExitFailed;
}

void print_note(std::string_view text) {
  std::fprintf(stderr, "tenon: %s\n", escape_controls(text, "\n\t").c_str());
}

const std::string& output_problem() {
  return first_problem();
}

}  // namespace tenon::app

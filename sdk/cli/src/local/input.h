// A file or standard input, read so that Ctrl-C ends the wait for it.
#pragma once

#include "support/stop_signal.h"

#include "tenon/base/result.h"

#include <cstddef>
#include <memory>
#include <optional>
#include <string>

namespace tenon::app {

/// Errors: kIo, kLimit beyond `max_bytes`, kCancelled after a signal. Thread: main.
class Input {
 public:
  /// @param path  "-": standard input
  static Result<std::unique_ptr<Input>> open(const std::string& path, StopSignal& stop);
  ~Input();
  Input(const Input&) = delete;
  Input& operator=(const Input&) = delete;

  Result<std::string> all(std::size_t max_bytes);
  /// The next line as soon as it is complete, without its end and without the byte order mark of
  /// UTF-8; nullopt at the end. A lone "\r" ends a line only until one has ended with "\n".
  /// @return also kInvalid for UTF-16
  Result<std::optional<std::string>> line(std::size_t max_bytes);

 private:
  Input(int fd, std::string name, StopSignal& stop);
  Result<> fill(std::size_t max_bytes);
  Result<> finish_line_end(std::size_t max_bytes);

  int fd_;
  std::string name_;
  StopSignal& stop_;
  std::string buffer_{};
  std::size_t taken_ = 0;  ///< bytes of buffer_ that line() has returned
  bool ended_ = false;
  bool first_line_ = true;
  bool has_line_feeds_ = false;
  bool after_return_ = false;  ///< the last line has ended at "\r", which "\n" may follow
};

/// The one line of a UTF-8 file. @param what  names the file in an error
Result<std::string> read_password(const std::string& path,
                                  const std::string& what,
                                  StopSignal& stop);

}  // namespace tenon::app

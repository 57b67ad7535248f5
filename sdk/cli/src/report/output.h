// Standard output and standard error of the tool. A write that fails is remembered, so that the
// program cannot end as a success after it. Thread: one.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace tenon::app {

/// Writes the bytes as they are, unbuffered. After one failure nothing more is written.
/// @param give_up  asked now and then while a pipe or terminal takes nothing
/// @return whether all of them were written
bool write_output(std::string_view bytes, const std::function<bool()>& give_up = {});

/// For output that is committed afterwards. While one exists, a pipe holds a single page, so that it
/// tells at once when it is empty.
class PacedOutput {
 public:
  PacedOutput();
  ~PacedOutput();
  PacedOutput(const PacedOutput&) = delete;
  PacedOutput& operator=(const PacedOutput&) = delete;

  /// As write_output(), but returns only when the reader of a pipe has read all of it. So a reader
  /// such as `head`, which reads what there is, never gets more than it has asked for.
  bool write(std::string_view bytes, const std::function<bool()>& give_up) const;

 private:
  int pipe_bytes_;  ///< its size before; negative if standard output is no pipe
};

/// A result on standard output, with a line end. Control characters but newline and tab are escaped;
/// text from outside must go through escape_controls() first, or it could begin a line.
/// @return kExitOk, or kExitFailed if it was not written
int print_line(std::string_view text);

/// "tenon: text" on standard error, escaped in the same way.
void print_note(std::string_view text);

/// Why standard output was not written; empty if all went well.
const std::string& output_problem();

}  // namespace tenon::app

// A table for people, with columns as wide as their contents.
#pragma once

#include <fmt/format.h>

#include <string>
#include <utility>
#include <vector>

namespace tenon::app {

class Table {
 public:
  /// A title that begins with '>' is that of a column aligned to the right.
  explicit Table(const std::vector<std::string>& titles);

  /// One cell per column. Control characters are escaped.
  template <class... Cells>
  void add(const Cells&... cells) {
    add_row({fmt::format("{}", cells)...});  // to_string would give memcpy an empty view's null
  }

  std::string text() const;  ///< without a final line end

 private:
  void add_row(std::vector<std::string> cells);

  std::vector<bool> right_{};
  std::vector<std::vector<std::string>> rows_{};
};

}  // namespace tenon::app

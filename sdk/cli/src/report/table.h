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
    add_row({text_of(cells)...});
  }

  std::string text() const;  ///< without a final line end

 private:
  template <class Cell>
  static std::string text_of(const Cell& cell) {
    return fmt::to_string(cell);
  }
  /// fmt would give memcpy the null pointer of an empty one.
  static std::string text_of(std::string_view cell) { return std::string(cell); }

  void add_row(std::vector<std::string> cells);

  std::vector<bool> right_{};
  std::vector<std::vector<std::string>> rows_{};
};

}  // namespace tenon::app

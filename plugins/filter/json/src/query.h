// An SQL expression over the fields of a JSON document.
#pragma once

#include "path.h"
#include "program.h"

#include <cstddef>
#include <string_view>
#include <vector>

namespace tenon::filter_json {

struct BodyLimits {
  std::size_t bytes_max = std::size_t{4} << 20;
  std::size_t depth_max = 64;  ///< of nested objects and arrays
};

enum class Verdict { kYes, kNo, kNotJson, kTooLarge, kTooDeep };

/// Immutable. Thread: any.
class Query {
 public:
  /// Throws filter_sql92::SyntaxError.
  explicit Query(std::string_view text);

  /// Reads the body once, and keeps only the fields that the expression names.
  Verdict judge(std::string_view body, const BodyLimits& limits) const;

 private:
  filter_sql92::Program program_;
  std::vector<Path> paths_{};  ///< of the program's names
};

}  // namespace tenon::filter_json

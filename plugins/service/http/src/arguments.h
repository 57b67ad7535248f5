// The members of a request's JSON object. An error is kInvalid and names the member; null counts as
// absent.
#pragma once

#include "tenon/base/result.h"
#include "tenon/proto/json.h"

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::service_http {

/// A time below this is probably in seconds, and would mean 1970.
inline constexpr std::int64_t kEarliestMs = 100'000'000'000;

/// A request's body, in any encoding of Unicode. @return a document whose root is an object
Result<proto::JsonDocument> parse_arguments(std::string_view body);

class Arguments {
 public:
  explicit Arguments(proto::JsonNode object)
      : object_(object) {}

  proto::JsonNode operator[](std::string_view key) const;
  /// A misspelt dry_run must not make the change. @param known  separated by blanks
  Result<> check_members(std::string_view known) const;

  Result<std::string> text(std::string_view key) const;  ///< empty if absent
  Result<std::string> name(std::string_view key) const;  ///< must not be empty
  Result<std::vector<std::string>> texts(std::string_view key) const;
  Result<std::optional<bool>> flag(std::string_view key) const;
  Result<std::optional<std::int64_t>> number(
      std::string_view key,
      std::int64_t min = std::numeric_limits<std::int64_t>::min(),
      std::int64_t max = std::numeric_limits<std::int64_t>::max()) const;
  Result<std::optional<std::int32_t>> count(std::string_view key) const;  ///< 0 or more
  Result<std::int64_t> needed_number(std::string_view key) const;

 private:
  proto::JsonNode object_;
};

}  // namespace tenon::service_http

#include "arguments.h"

#include "tenon/base/similar.h"
#include "tenon/base/text.h"
#include "tenon/proto/json_dialect.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace tenon::service_http {
namespace {

Error must_be(std::string_view key, std::string_view what) {
  return {Errc::kInvalid, fmt::format("{} must be {}", key, what)};
}

}  // namespace

Result<proto::JsonDocument> parse_arguments(std::string_view body) {
  auto document = [body]() -> Result<proto::JsonDocument> {
    TENON_TRY(const std::string_view text, skip_byte_order_mark(body));
    if (!is_utf8(text)) {
      return Error{Errc::kInvalid, "it is not UTF-8"};
    }
    TENON_TRY(proto::check_unambiguous_json(text));
    return proto::JsonDocument::parse(text);
  }();
  if (document.has_error()) {
    return must_be("the body", "a JSON object: " + document.error().detail);
  }
  if (!document.value().root().is_object()) {
    return must_be("the body", "a JSON object");
  }
  return document;
}

proto::JsonNode Arguments::operator[](std::string_view key) const {
  return object_[key].is_null() ? proto::JsonNode() : object_[key];
}

Result<> Arguments::check_members(std::string_view known) const {
  const std::vector<std::string> names = split_list(known, " ");
  for (std::size_t i = 0; i < object_.size(); ++i) {
    const std::string_view key = object_.member(i).first.substr(0, 100);
    if (std::ranges::count(names, key) == 0) {
      return Error{Errc::kInvalid,
                   fmt::format("this call takes no member \"{}\"{}",
                               key,
                               did_you_mean(key, std::span<const std::string>(names)))};
    }
  }
  return ok();
}

Result<std::string> Arguments::text(std::string_view key) const {
  const proto::JsonNode node = (*this)[key];
  if (node.present() && !node.is_string()) {
    return must_be(key, "a string");
  }
  return std::string(node.string());
}

Result<std::string> Arguments::name(std::string_view key) const {
  TENON_TRY(std::string value, text(key));
  if (value.empty()) {
    return Error{Errc::kInvalid, fmt::format("{} is missing", key)};
  }
  return value;
}

Result<std::vector<std::string>> Arguments::texts(std::string_view key) const {
  const proto::JsonNode node = (*this)[key];
  std::vector<std::string> values;
  for (std::size_t i = 0; i < node.size() && node.at(i).is_string(); ++i) {
    values.emplace_back(node.at(i).string());
  }
  if (node.present() && (!node.is_array() || values.size() != node.size())) {
    return must_be(key, "an array of strings");
  }
  return values;
}

Result<std::optional<bool>> Arguments::flag(std::string_view key) const {
  const proto::JsonNode node = (*this)[key];
  if (node.present() && !node.is_bool()) {
    return must_be(key, "true or false");
  }
  return node.boolean();
}

Result<std::optional<std::int64_t>> Arguments::number(std::string_view key,
                                                      std::int64_t min,
                                                      std::int64_t max) const {
  const proto::JsonNode node = (*this)[key];
  const std::optional<std::int64_t> value = node.integer();
  if (node.present() &&
      (!value || node.is_bool() || node.number() != static_cast<double>(*value))) {
    return must_be(key, "a whole number");
  }
  if (value && (*value < min || *value > max)) {
    return must_be(key,
                   *value < min ? fmt::format("at least {}", min) : fmt::format("at most {}", max));
  }
  return value;
}

Result<std::optional<std::int32_t>> Arguments::count(std::string_view key) const {
  TENON_TRY(const auto value, number(key, 0, std::numeric_limits<std::int32_t>::max()));
  return value ? std::optional(static_cast<std::int32_t>(*value)) : std::nullopt;
}

Result<std::int64_t> Arguments::needed_number(std::string_view key) const {
  TENON_TRY(const auto value, number(key));
  if (!value) {
    return must_be(key, "a whole number");
  }
  return *value;
}

}  // namespace tenon::service_http

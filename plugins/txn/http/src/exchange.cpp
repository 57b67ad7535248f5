#include "exchange.h"

#include "tenon/base/text.h"
#include "tenon/plugin/log.hpp"
#include "tenon/proto/json.h"

#include <map>

namespace tenon::txn_http {

std::string question_about(const tenon_half& half) {
  std::map<std::string_view, std::string_view> properties;
  tenon_str name{};
  tenon_str value{};
  for (std::size_t at = 0; tenon_prop_next(half.properties, &at, &name, &value) != 0;) {
    properties[plugin::text(name)] = plugin::text(value);
  }
  // The broker adds these to the copies that it makes.
  properties.erase("TRANSACTION_CHECK_TIMES");
  properties.erase("TRAN_PREPARED_QUEUE_OFFSET");

  std::string text;
  proto::JsonWriter json(text, {.clean_utf8 = true});
  json.begin_object().member("version", 1);
  json.member("id", plugin::property(half.properties, "UNIQ_KEY"));
  json.member("group", plugin::text(half.group)).member("topic", plugin::text(half.topic));
  json.member("born_ms", half.born_ms).key("properties").begin_object();
  for (const auto& property : properties) {
    json.member(property.first, property.second);
  }
  json.end_object().end_object();
  return text;
}

Result<Answer> read_answer(unsigned status, std::string_view body) {
  // Some frameworks answer every POST with 201.
  if (status != 200 && status != 201) {
    return Error{Errc::kInvalid, "HTTP status " + std::to_string(status)};
  }
  body = trim_blanks(body);
  // Web frameworks write a string or an enumerator as JSON.
  const bool quoted = body.size() >= 2 && body.starts_with('"') && body.ends_with('"');
  const std::string word = ascii_lower(quoted ? body.substr(1, body.size() - 2) : body);
  if (word == "commit") {
    return Answer::kCommit;
  }
  if (word == "rollback") {
    return Answer::kRollback;
  }
  if (word == "unknown") {
    return Answer::kUnknown;
  }
  return Error{Errc::kInvalid, "the body is none of the words commit, rollback and unknown"};
}

}  // namespace tenon::txn_http

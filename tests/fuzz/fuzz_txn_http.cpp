// The answer of an application's endpoint, and a message's text in the question to it.
#include "exchange.h"

#include "tenon/base/check.h"
#include "tenon/base/text.h"
#include "tenon/proto/json.h"

#include <cstdint>
#include <string_view>

using namespace tenon;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  TENON_CHECK(!txn_http::read_answer(500, text), "an error counts as an answer");
  if (const auto answer = txn_http::read_answer(200, text)) {
    const bool says_commit = ascii_lower(text).find("commit") != std::string::npos;
    TENON_CHECK(says_commit == (answer.value() == txn_http::Answer::kCommit), "a wrong outcome");
  }
  tenon_half half{};
  half.group = {text.data(), size};
  half.topic = tenon_str_of("Orders");
  half.properties = {data, size};
  const std::string question = txn_http::question_about(half);
  const auto parsed = proto::JsonDocument::parse(question);
  TENON_CHECK(parsed.has_value() && is_utf8(question), "the question is no JSON");
  const proto::JsonNode root = parsed.value().root();
  TENON_CHECK(root.size() == 6 && root["topic"].string() == "Orders", "text became structure");
  TENON_CHECK(!is_utf8(text) || root["group"].string() == text, "text has changed");
  return 0;
}

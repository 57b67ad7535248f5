// What expressions mean over JSON bodies. The plug-in in a broker: tests/cluster/messaging/filters.py.
#include "query.h"

#include "token.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <string>

using namespace tenon::filter_json;

namespace {

constexpr std::string_view kOrder = R"({
  "other": {"order": {"amount": 1}, "region": "west"}, "amount": 7,
  "order": {"note": {"amount": 2}, "amount": 100.5, "id": 9007199254740993},
  "region": "east", "c\u0069ty": "\u676d\u5dde\n", "城市": "杭州", "a.b": 1, "a`b": 2, "in": 3,
  "items": [{"sku": "A-1", "n": [[], 4]}, {}, {"sku": "B_2"}], "gift": true, "none": null,
  "quoted": "12.5", "word": "n/a", "empty": "", "zero": -0.0, "debt": -3, "like": "x",
  "huge": 18446744073709551615, "twice": {"a": 1}, "twice": {"b": 2}})";

/// TRUE, FALSE or NULL.
std::string truth_of(const std::string& text) {
  return Query(text).judge(kOrder, {}) == Verdict::kYes                   ? "TRUE"
         : Query("NOT (" + text + ")").judge(kOrder, {}) == Verdict::kYes ? "FALSE"
                                                                          : "NULL";
}

void all_are(const std::string& truth, std::initializer_list<std::string> texts) {
  for (const std::string& text : texts) {
    CAPTURE(text);
    CHECK(truth_of(text) == truth);
  }
}

}  // namespace

TEST_SUITE("plugins/filter_json") {
  TEST_CASE("a path names one value, counted from the root") {
    all_are("TRUE",
            {"order.amount > 100 AND region IN ('east')",
             "amount = 7 AND `amount` = 7",
             "other.order.amount = 1 AND order.note.amount = 2",
             "items[0].n[1] = 4 AND items[2].sku = 'B_2'",
             "`a.b` = 1 AND `a``b` = 2 AND `in` = 3",
             "city = '杭州\n' AND `城市` = '杭州'",
             "twice.b = 2 AND twice.a IS NULL"});
    CHECK(Query("[1].a = 2").judge(R"([{"a":1},{"a":2}])", {}) == Verdict::kYes);
  }
  TEST_CASE("a missing field is NULL, and an object is not") {
    all_are("NULL",
            {"missing = 1",
             "none <> 1",
             "Region = 'east'",
             "a.b = 1",
             "items[1].sku LIKE '%'",
             "items[3] > 0",
             "items.sku = 'A-1'",
             "order[1] > 0",
             "region.x NOT IN (1)",
             "order > 0"});
    all_are("TRUE", {"NOT order IS NULL", "NOT empty = 'x' AND NOT NOT none IS NULL"});
    all_are("TRUE", {"none IS NULL", "order IS NOT NULL AND items IS NOT NULL AND empty = ''"});
  }
  TEST_CASE("numbers compare by value, and a wrong type spoils only its own comparison") {
    all_are("TRUE",
            {"amount = 7.0",
             "quoted BETWEEN 12 AND 13",
             "zero = 0.0",
             "debt IN (1, -3)",
             "amount IN ('x', '7')",
             "amount NOT IN (1, 2.5)",
             "order.id > 9007199254740992",
             "huge > 9223372036854775807",
             "order.amount > amount",
             "word > 1 OR gift",
             "word <> 1",
             "gift = TRUE AND gift = 'true'"});
    all_are("FALSE", {"gift = 1", "word = FALSE", "order = 0", "amount CONTAINS '7'"});
    all_are("NULL", {"word > 1", "gift < 5"});
  }
  TEST_CASE("NULL and numbers in strings are as in standard SQL, without Java's quirks") {
    all_are("NULL",
            {"missing = other.missing",
             "none = none",
             "amount <> missing",
             "7 = missing",
             "-amount = -missing",
             "missing CONTAINS 'x'",
             "missing NOT STARTSWITH 'x'"});
    all_are("TRUE", {"-missing IS NULL", "(missing = 1) IS NULL", "region CONTAINS ''"});
    for (const std::string seat : {"12F", "12d", " 12", "0xCp0"}) {
      CAPTURE(seat);
      CHECK(Query("seat = 12").judge(R"({"seat":")" + seat + R"("})", {}) == Verdict::kNo);
    }
    CHECK(Query("seat = 12").judge(R"({"seat":"1.2e1"})", {}) == Verdict::kYes);
  }
  TEST_CASE("$ is the root and TAGS the tag, unless the body has such a member") {
    all_are("TRUE",
            {"$.order.amount > 100 AND $.items[2].sku = 'B_2'", "$.`in` = 3 AND $ IS NOT NULL"});
    CHECK(Query("$[1] = 2").judge("[1,2]", {}) == Verdict::kYes);
    CHECK(Query("$.id = 1").judge(R"({"id":2,"$":{"id":1}})", {}) == Verdict::kYes);
    CHECK(Query("$.id = 2").judge(R"({"id":2,"$":{}})", {}) == Verdict::kNo);
    const Query paid("TAGS IN ('paid') AND a = 1");
    CHECK(paid.judge(R"({"a":1})", {}, "paid") == Verdict::kYes);
    CHECK(paid.judge(R"({"a":1})", {}, "refunded") == Verdict::kNo);
    CHECK(paid.judge(R"({"a":1,"TAGS":"paid"})", {}, "refunded") == Verdict::kYes);
    CHECK(paid.judge(R"({"a":1,"TAGS":null})", {}, "paid") == Verdict::kNo);
    CHECK(Query("TAGS IS NULL").judge("{}", {}) == Verdict::kYes);
    CHECK(Query("`TAGS` IS NULL AND $.TAGS IS NULL").judge("{}", {}, "paid") == Verdict::kYes);
  }
  TEST_CASE("a reference of fastjson leads to the shared object, or the body is not judged") {
    const auto judge = [](const std::string& text, const std::string& reference) {
      const std::string body =
          R"({"n":1,"to":{"n":2,"at":{"$ref":")" + reference +
          R"("}},"a-b":[{"n":3}],"on":{"$ref":"$.to"},"self":{"$ref":"$.self"}})";
      return Query(text).judge(body, {});
    };
    for (const auto& [reference, n] : {std::pair{"$", "1"},
                                       std::pair{"@", "2"},
                                       std::pair{"$.on", "2"},
                                       std::pair{R"($.a\\-b[0])", "3"},
                                       std::pair{"$['a-b'][0]", "3"}}) {
      const std::string text = std::string("to.at.n = ") + n;
      CHECK_MESSAGE(judge(text, reference) == Verdict::kYes, std::string(reference));
      CHECK(judge(text + "0", reference) == Verdict::kNo);
    }
    for (const std::string reference : {"..", "$.nowhere", "$.self", "$[x]", "$.a-b[1]"}) {
      CHECK_MESSAGE(judge("to.at.n = 0", reference) == Verdict::kBadReference, reference);
      CHECK(judge("n = 0", reference) == Verdict::kNo);
    }
    CHECK(judge("to.at.missing IS NULL", "$") == Verdict::kYes);
    CHECK(judge("to.at.$ref = '$.on'", "$.on") == Verdict::kYes);
    CHECK(judge("to.at.n = 0", "#/definitions/a") == Verdict::kNo);
  }
  TEST_CASE("what JSON libraries write beyond the standard is judged") {
    for (const auto& [member, text] : {
             std::pair{R"("m":{1001:2,-1.5:3,true:4,null:5,7L:6})",
                       "m.`1001` = 2 AND m.`true` = 4 AND m.`7` = 6"},
             std::pair{R"("m":{{"k":{1:2}}:1,[1]:2,"z":3})", "m.z = 3"},
             std::pair{R"(m:{'k':'it\'s "so"'})", R"(m.k = 'it''s "so"')"},
             std::pair{R"("m":['\1\v\x1F',x'0A'])", "m[0] = '\1\v\x1f' AND m[1] = '0A'"},
             std::pair{R"("m":[1L,1.5F,2D,3S,4B])", "m[0] = 1 AND m[1] = 1.5 AND m[4] = 4"},
             std::pair{R"("m":{a-b:1.0E2F,new Date(5):6,Set[1]:7})", "m.`a-b` = 100 AND m.`5` = 6"},
             std::pair{R"("m":{a/b:1,x'0A':2,{{}:1}:3,c/* d */:4})", "m.`a/b` = 1 AND m.c = 4"},
             std::pair{R"("m":[1,/* two */2,])", "m[1] = 2"},
             std::pair{R"("m":Set[1,TreeSet[new Date(5)]])", "m[1][0] = 5"},
             std::pair{R"("m": [NaN, Infinity, -Infinity])",
                       "m[0] <> 0 AND m[1] > 1e300 AND m[2] < 0"},
             std::pair{R"("m":["\ud83d","\ude00\ud83d\ude00\\ud83d"])",
                       R"(m[1] ENDSWITH '😀\ud83d')"},
         }) {
      const std::string body = fmt::format(R"({{{},"a":1}})", member);
      CAPTURE(body);
      CHECK(Query(std::string("a = 1 AND ") + text).judge(body, {}) == Verdict::kYes);
      CHECK(Query("a = 2").judge(body, {}) == Verdict::kNo);
    }
  }
  TEST_CASE("every price equals the same literal") {
    for (int cents = -2000; cents < 2000; cents += 7) {
      const std::string price = fmt::format("{:.2f}", cents / 100.0);
      CAPTURE(price);
      // The parser has a path of its own for numbers that are far from the end.
      for (const std::string& rest : {std::string(), std::string(64, ' ')}) {
        REQUIRE(Query("p = " + price).judge(R"({"p":)" + price + rest + "}", {}) == Verdict::kYes);
      }
    }
  }
  TEST_CASE("texts are searched") {
    all_are("TRUE",
            {"city CONTAINS '州'", "items[0].sku LIKE 'A-_'", "like LIKE 'x'", "empty LIKE ''"});
  }
  TEST_CASE("a text with a mistake is rejected") {
    for (const std::string text : {"",
                                   "a = 1 b = 2",
                                   "a = \"east\"",
                                   "a. = 1",
                                   "a[ = 1",
                                   "a[-1] = 1",
                                   "a[1234567890] = 1",
                                   "`a = 1",
                                   "a IN ()",
                                   "a IN (1,)",
                                   "a IN (b)",
                                   "1 IN (1)"}) {
      CAPTURE(text);
      CHECK_THROWS_AS(Query{text}, tenon::filter_sql92::SyntaxError);
    }
  }
  TEST_CASE("only a whole document within the limits is judged") {
    const Query query("a = 1");
    for (const std::string body : {"",
                                   "text",
                                   R"({"a":2)",
                                   R"({"a":2}{"a":1})",
                                   "{a=2}",
                                   "[INFO] a",
                                   "{'a",
                                   "{\"a\":\"\xff\"}"}) {
      CAPTURE(body);
      CHECK(query.judge(body, {}) == Verdict::kNotJson);
    }
    CHECK(query.judge("\xef\xbb\xbf {\"a\":1}\r\n", {}) == Verdict::kYes);
    CHECK(query.judge("1.5", {}) == Verdict::kNo);
    CHECK(query.judge(R"({"a":1})", {.bytes_max = 7}) == Verdict::kYes);
    CHECK(query.judge(R"({"a":1})", {.bytes_max = 6}) == Verdict::kTooLarge);
    CHECK(query.judge(std::string(64, '[') + std::string(64, ']'), {}) == Verdict::kNo);
    CHECK(query.judge(std::string(65, '[') + std::string(65, ']'), {}) == Verdict::kTooDeep);
    const std::string deep = "{a:1,b:" + std::string(100, '[') + std::string(100, ']') + "}";
    CHECK(query.judge(deep, {}) == Verdict::kTooDeep);
    CHECK(query.judge(deep, {.depth_max = 101}) == Verdict::kYes);
  }
}

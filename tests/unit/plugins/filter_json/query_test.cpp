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
    for (const std::string body :
         {"", "text", R"({"a":2)", R"({"a":2}{"a":1})", "{a:2}", "{\"a\":\"\xff\"}"}) {
      CAPTURE(body);
      CHECK(query.judge(body, {}) == Verdict::kNotJson);
    }
    CHECK(query.judge("\xef\xbb\xbf {\"a\":1}\r\n", {}) == Verdict::kYes);
    CHECK(query.judge("1.5", {}) == Verdict::kNo);
    CHECK(query.judge(R"({"a":1})", {.bytes_max = 7}) == Verdict::kYes);
    CHECK(query.judge(R"({"a":1})", {.bytes_max = 6}) == Verdict::kTooLarge);
    CHECK(query.judge(std::string(64, '[') + std::string(64, ']'), {}) == Verdict::kNo);
    CHECK(query.judge(std::string(65, '[') + std::string(65, ']'), {}) == Verdict::kTooDeep);
  }
}

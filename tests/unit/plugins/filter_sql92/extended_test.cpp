// The default dialect: LIKE, and operators whose words are not reserved.
#include "sql.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include <fnmatch.h>

using tenon::filter_sql92::Dialect;

namespace {

std::string extended(const std::string& text, Dialect dialect = Dialect::kExtended) {
  return tenon::test::result(
      text,
      tenon::test::raw({{"city", "杭州市"}, {"contains", "5"}, {"like", "50%_"}, {"escape", "1"}}),
      dialect);
}

std::vector<std::string> all_words(std::string_view letters, std::size_t length_max) {
  std::vector<std::string> words{""};
  for (std::size_t i = 0; words[i].size() < length_max; ++i) {
    for (const char letter : letters) {
      words.push_back(words[i] + letter);
    }
  }
  return words;
}

}  // namespace

TEST_SUITE("plugins/filter_sql92") {
  TEST_CASE("an expression of 4.9 that has the new words keeps its meaning") {
    for (const std::string text : {"contains = 5",
                                   "5 = contains AND like IN ('50%_')",
                                   "startswith IS NULL",
                                   "escape < contains",
                                   "escape = 1 contains",
                                   "escape = 1 like !",
                                   "5 = contains 'x'"}) {
      CAPTURE(text);
      CHECK(extended(text, Dialect::k4) == "true");
      CHECK(extended(text) == "true");
    }
    CHECK(extended("contains contains /* and */ '5' AND like NOT like 'x'") == "true");
  }
  TEST_CASE("LIKE counts characters, has an escape, and is unknown for NULL") {
    CHECK(extended("city LIKE '_州_' AND city NOT LIKE '%____'") == "true");
    CHECK(extended("like LIKE '50!%!_' ESCAPE '!' AND like NOT LIKE '5州%' ESCAPE '州'") == "true");
    CHECK(extended("absent LIKE '%'") == "null");
    CHECK(extended("absent NOT LIKE ''") == "null");
    CHECK(extended("city LIKE 'a' ESCAPE ''") == "ESCAPE needs exactly one character");
    CHECK(extended("city LIKE 'a!' ESCAPE '!'").ends_with("ends with its escape character"));
    CHECK(extended("city LIKE '%" + std::string(1024, 'a') + "'") == "false");
    CHECK(extended("city LIKE '%" + std::string(1025, 'a') + "'").ends_with("bytes behind a %"));
  }
  TEST_CASE("LIKE agrees with fnmatch on all short patterns") {
    const std::vector<std::string> texts = all_words("ab", 5);
    for (std::string pattern : all_words("ab%_", 5)) {
      const auto program = tenon::test::compiled("x LIKE '" + pattern + "'", Dialect::kExtended);
      std::ranges::replace(pattern, '%', '*');
      std::ranges::replace(pattern, '_', '?');
      CAPTURE(pattern);
      REQUIRE(std::ranges::all_of(texts, [&](const std::string& text) {
        const std::string_view value = text;
        return (program.evaluate(&value) == tenon::filter_sql92::Outcome::kTrue) ==
               (fnmatch(pattern.c_str(), text.c_str(), 0) == 0);
      }));
    }
  }
  TEST_CASE("text behind the expression is kept, but not a comment") {
    using tenon::test::compiled;
    CHECK(compiled("a = 1 ADN b = 2", Dialect::kExtended).unread() == "ADN b = 2");
    CHECK(compiled("a CONTAINS 'x'", Dialect::k4).unread() == "CONTAINS 'x'");
    CHECK(compiled("a = 1 /* why */ \n", Dialect::kExtended).unread().empty());
  }
  TEST_CASE("nested BETWEENs do not double the program without bound") {
    std::string text = "a";
    for (int i = 0; i < 20; ++i) {
      text = "-(" + text + " BETWEEN 1 AND 2)";
    }
    CHECK(extended(text + " > 1").starts_with("the expression is too large"));
  }
}

#include "tenon/base/text.h"

#include "tenon/base/escape.h"
#include "tenon/base/properties.h"
#include "tenon/base/resolve.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <random>
#include <string>
#include <string_view>
#include <vector>

namespace {

/// "line:name=value|" for each property.
std::string properties_of(std::string_view text) {
  std::string out;
  for (const tenon::Property& p : tenon::parse_java_properties(text)) {
    out += fmt::format("{}:{}={}{}|", p.line, p.name, p.value, p.bad_escape ? " (bad)" : "");
  }
  return out;
}

}  // namespace

TEST_SUITE("base/text") {
  using namespace std::string_view_literals;

  TEST_CASE("a property's name ends at the first separator or blank") {
    CHECK(properties_of("a=1\nb:2\nc 3\nd\t = = 4\ne\nhost a:1\n=x") ==
          "1:a=1|2:b=2|3:c=3|4:d== 4|5:e=|6:host=a:1|");
    CHECK(properties_of(R"(a\ b\=c=\t1\n2\q\\)") == "1:a b=c=1\n2q\\|");
  }
  TEST_CASE("an odd number of backslashes continues a line, but not a comment") {
    CHECK(properties_of("a=1\\\r\n   2\\\n#3\nb=4") == "1:a=12#3|4:b=4|");
    CHECK(properties_of("a=1\\\\\nb=2\\") == "1:a=1\\|2:b=2|");
    CHECK(properties_of("a=1\\\n\nb=2") == "1:a=1|3:b=2|");
    CHECK(properties_of(" # a\\\rb=2 # c\n! d") == "2:b=2 # c|");
  }
  TEST_CASE("Unicode escapes become UTF-8, and a short one is marked") {
    CHECK(properties_of("a=\\u00e9\\ud83d\\ude00") == "1:a=\xC3\xA9\xF0\x9F\x98\x80|");
    CHECK(properties_of("a=C:\\users\nb=\\u12") == "1:a=C:users (bad)|2:b=u12 (bad)|");
  }
  TEST_CASE("any escaped name and value read back") {
    constexpr std::string_view kLetters = "ut0=: #!\\\n";
    std::mt19937 random(7);
    const auto draw = [&](std::string& escaped) {
      std::string plain = "x";
      escaped += 'x';
      for (auto n = random() % 8; n > 0; --n) {
        const char c = kLetters[random() % kLetters.size()];
        plain += c;
        const bool as_unicode = c == '\n' || c == 'u' || c == 't' || random() % 2 == 0;
        escaped +=
            as_unicode ? fmt::format("\\u{:04x}", static_cast<int>(c)) : std::string{'\\', c};
        escaped += random() % 4 == 0 ? "\\\n  " : "";
      }
      escaped += 'x';
      return plain + 'x';
    };
    for (int round = 0; round < 500; ++round) {
      std::string text;
      const std::string name = draw(text);
      text += " : ";
      const std::string value = draw(text);
      REQUIRE(properties_of(text) == fmt::format("1:{}={}|", name, value));
    }
  }
  TEST_CASE("Java takes the bytes of a file for ISO 8859-1, beside escapes") {
    const auto properties = tenon::parse_java_properties("a = \xE9\\u4e2d\xCA\\\\ ");
    CHECK(tenon::latin1_value(properties.at(0)) == "\u00e9\u4e2d\u00ca\\");
  }
  TEST_CASE("UTF-8 loses its mark and gets plain line ends") {
    CHECK(tenon::decode_text("\xEF\xBB\xBFx\r\ny\r\u4e2d").value() == "x\ny\n\u4e2d");
    CHECK(tenon::decode_text("").value().empty());
  }
  TEST_CASE("other encodings are rejected with the cause") {
    using tenon::IfNotUtf8;
    const auto cause = [](std::string_view bytes, IfNotUtf8 policy) {
      const auto text = tenon::decode_text(bytes, policy);
      return text ? "none" : text.error().detail;
    };
    for (const IfNotUtf8 policy : {IfNotUtf8::kReject, IfNotUtf8::kKeep}) {
      CHECK(cause("\xFF\xFEx\0"sv, policy).starts_with("it is UTF-16"));
      CHECK(cause("\xFE\xFF\0x"sv, policy).starts_with("it is UTF-16"));
      CHECK(cause("x\0"sv, policy).starts_with("line 1 has a NUL byte"));
    }
    for (const std::string bad :
         {"\x80", "\xc0\x80", "\xed\xa0\x80", "\xf4\x90\x80\x80", "\xe8\xae"}) {
      CHECK(cause("x\r\n" + bad, IfNotUtf8::kReject) ==
            "line 2 is not UTF-8; save the file as UTF-8");
      CHECK(tenon::decode_text(bad, IfNotUtf8::kKeep).value() == bad);
    }
  }
  TEST_CASE("escaping what is not UTF-8 leaves the rest alone") {
    CHECK(tenon::escape_non_utf8("\u4e2d\n\xff\xe8\xae") == "\u4e2d\n\\xff\\xe8\\xae");
  }
  TEST_CASE("lists of name servers") {
    CHECK(tenon::split_name_servers("\xC2\xA0x:1 ;;http://[::1]:2/;") ==
          std::vector<std::string>{"x:1", "[::1]:2"});
  }
  TEST_CASE("hosts resolve to IPv4 if they can") {
    CHECK(tenon::resolve_host("localhost").value() == "127.0.0.1");
    CHECK(tenon::resolve_host("::").value() == "::");
    CHECK(tenon::resolve_host("127.0.0.1:1").has_error());
  }
}

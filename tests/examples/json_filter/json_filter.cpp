// Filters by a field of a JSON body. An expression is a JSON pointer, "=" and a value:
//
//   /customer/country=DE    /amount=42    /gift=true    /zip="01067"
//
// A value that is not JSON stands for a string. A body that is not JSON matches nothing.
#include <boost/json/src.hpp>

#include <algorithm>
#include <string>
#include <string_view>
#include <tenon/plugin.hpp>

namespace json = boost::json;
namespace plugin = tenon::plugin;

struct tenon_filter_expr {
  std::string pointer;
  json::value wanted;
};

struct JsonFilter {
  static constexpr plugin::About kAbout{.id = "org.example.json-filter",
                                        .version = "1.0.0",
                                        .doc = "filters by a field of a JSON body",
                                        .flags = TENON_PLUGIN_REPLACEABLE};
  static constexpr const char* kTypes[] = {"JSON", nullptr};
  static constexpr std::uint32_t kFilterCaps = TENON_FILTER_BODY;
  using Interfaces = plugin::Offers<plugin::Filter>;

  explicit JsonFilter(plugin::Host&) {}

  tenon_status compile(
      tenon_str, tenon_str expression, std::uint32_t, tenon_filter_expr** out, tenon_error*) const {
    const std::string_view text = plugin::text(expression);
    const std::size_t equals = text.find('=');
    if (!text.starts_with('/') || equals == text.npos || text.size() > 4096) {
      throw plugin::Failure(TENON_INVALID, "expected /path/to/field=value, in at most 4096 bytes");
    }
    const std::string_view value = text.substr(equals + 1);
    boost::system::error_code not_json;
    const json::value parsed = json::parse(value, not_json);
    *out = new tenon_filter_expr{std::string(text.substr(0, equals)),
                                 not_json ? json::value(json::string(value)) : parsed};
    return TENON_OK;
  }

  void release(tenon_filter_expr* e) const { delete e; }

  void match_index(const tenon_filter_expr*,
                   const tenon_index_entry*,
                   std::size_t,
                   std::size_t n,
                   std::uint8_t* verdict) const {
    std::fill_n(verdict, n, TENON_MATCH_UNDECIDED);
  }

  void match_properties(const tenon_filter_expr*,
                        const tenon_bytes*,
                        std::size_t n,
                        std::uint8_t* verdict) const {
    std::fill_n(verdict, n, TENON_MATCH_UNDECIDED);
  }

  std::uint8_t match_body(const tenon_filter_expr* e, tenon_bytes, tenon_bytes body) const {
    boost::system::error_code error;
    const json::value document =
        json::parse({reinterpret_cast<const char*>(body.ptr), body.len}, error);
    const json::value* field = error ? nullptr : document.find_pointer(e->pointer, error);
    return field != nullptr && *field == e->wanted ? TENON_MATCH_YES : TENON_MATCH_NO;
  }
};

TENON_PLUGINS(JsonFilter);

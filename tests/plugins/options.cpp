// A wrapper that changes nothing, with options as third parties have them. It also reads one that it
// has not declared, and repeats a URL in its status.
#include "tenon/plugin.hpp"

#include <array>
#include <string>

namespace {

namespace plugin = tenon::plugin;

class Options {
 public:
  static constexpr plugin::About kAbout{.id = "test.options", .version = "1.0.0"};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("pin", TENON_TYPE_INT, "", "declared as secret", TENON_KEY_SECRET),
      plugin::key("phrase", TENON_TYPE_STRING, "SECRET", "so is its default", TENON_KEY_SECRET),
      plugin::key("dbPassword", TENON_TYPE_STRING, "", "not declared as secret"),
      plugin::key("key", TENON_TYPE_STRING, "", "nor is this"),
      plugin::key("url", TENON_TYPE_STRING, "", "one address"),
      plugin::key("texts", TENON_TYPE_ARRAY, "", "addresses and other texts"),
      plugin::key("login", TENON_TYPE_TABLE, "", "a table"),
      plugin::key("logins", TENON_TYPE_ARRAY, "", "tables"),
      plugin::key("size", TENON_TYPE_INT, "1", "no secret")};
  using Interfaces = plugin::Offers<plugin::StorageWrapper>;

  explicit Options(plugin::Host& host)
      : url_(host.config().get("url", "")),
        undeclared_(host.config().get("undeclared", "")) {}

  tenon_status bind(const tenon_storage* /*inner*/, void* /*self*/, tenon_error* /*err*/) {
    connected_to_ = url_;
    return TENON_OK;
  }
  void status(const tenon_sink& out) const {
    const std::array<tenon_kv, 2> pairs{{{plugin::str("connected_to"), plugin::str(connected_to_)},
                                         {plugin::str("token"), plugin::str(undeclared_)}}};
    out.put(out.ctx, pairs.data(), pairs.size());
  }

 private:
  std::string url_;
  std::string undeclared_;
  std::string connected_to_{};
};

}  // namespace

TENON_PLUGINS(Options);

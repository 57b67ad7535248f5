// tenon.feature.dedup: its options and its entry.
#include "dedup.h"

#include "tenon/plugin.hpp"

#include <chrono>
#include <string>

namespace {

tenon::dedup::Options read_options(const tenon::plugin::Config& config) {
  constexpr std::chrono::milliseconds kWindowMax = std::chrono::hours(24 * 30);
  constexpr std::size_t kKeysMin = 100;
  constexpr std::size_t kKeysMax = 1'000'000'000;
  tenon::dedup::Options o;
  o.window_ms = config.get("window", std::chrono::milliseconds(o.window_ms)).count();
  o.key = config.get("key", o.key);
  o.keys_max = config.get("keys_max", o.keys_max);
  if (o.window_ms < 1'000 || o.window_ms > kWindowMax.count()) {
    config.reject("window", "must be between 1s and 30d");
  }
  if (o.key.empty() || o.key.find_first_of("\x01\x02") != std::string::npos) {
    config.reject("key", "must be the name of a message property");
  }
  if (o.keys_max < kKeysMin || o.keys_max > kKeysMax) {
    config.reject("keys_max", "must be between 100 and 1000000000");
  }
  return o;
}

struct DedupPlugin : tenon::dedup::Dedup {
  static constexpr tenon::plugin::About kAbout{
      .id = "tenon.feature.dedup",
      .version = TENON_VERSION,
      .name = "duplicate suppression",
      .vendor = "Tenon",
      .doc = "stores a message once, however often its producer repeats the send"};
  static constexpr tenon_config_key kKeys[] = {
      tenon::plugin::key("window",
                         TENON_TYPE_DURATION,
                         "2m",
                         "how long a key is remembered after its message was stored, 1s to 30d"),
      tenon::plugin::key("key",
                         TENON_TYPE_STRING,
                         "UNIQ_KEY",
                         "the property that identifies a message within its topic"),
      tenon::plugin::key(
          "keys_max",
          TENON_TYPE_INT,
          "1000000",
          "keys that are remembered, at 40 bytes each; beyond, the oldest go early")};
  using Interfaces = tenon::plugin::Offers<tenon::plugin::Feature>;

  explicit DedupPlugin(tenon::plugin::Host& host)
      : Dedup(host, read_options(host.config())) {}
};

}  // namespace

TENON_PLUGINS(DedupPlugin);

#include "stock_options.h"

#include <chrono>
#include <string>

namespace tenon::txn_default {
namespace {

using std::chrono::milliseconds;

struct Word {
  const char* name;
  std::uint32_t choice;
};
constexpr Word kChoices[] = {{"topic", TENON_EXHAUSTED_TOPIC},
                             {"rollback", TENON_EXHAUSTED_ROLLBACK},
                             {"keep", TENON_EXHAUSTED_KEEP},
                             {"drop", TENON_EXHAUSTED_DROP},
                             {"commit", TENON_EXHAUSTED_COMMIT}};

std::int64_t duration(const plugin::Config& config,
                      const char* name,
                      std::int64_t fallback_ms,
                      std::int64_t least_ms) {
  const std::int64_t ms = config.get(name, milliseconds(fallback_ms)).count();
  if (ms < least_ms) {
    config.reject(name, "must be at least " + std::to_string(least_ms) + " ms");
  }
  return ms;
}

}  // namespace

Options read_options(const plugin::Host& host) {
  const plugin::Config config = host.config();
  Options out;
  Settings& settings = out.settings;
  settings.timeout_ms = duration(config, "timeout", settings.timeout_ms, 0);
  settings.interval_ms = duration(config, "interval", settings.interval_ms, 1'000);
  if (config.find<milliseconds>("reserved")) {
    settings.reserved_ms = duration(config, "reserved", 0, 1'000);
  }
  settings.max_checks = config.find<std::uint32_t>("max_checks");
  if (settings.interval_ms > kIntervalMaxMs) {
    host.warn("interval counts as 1h, which is the most", {{"where", config.where("interval")}});
    settings.interval_ms = kIntervalMaxMs;
  }
  const std::string word = config.get("on_exhausted", "");
  if (word.empty()) {
    return out;
  }
  bool known = false;
  for (const Word& w : kChoices) {
    if (word == w.name) {
      out.choice = w.choice;
      known = true;
    }
  }
  if (!known) {
    config.reject("on_exhausted", "must be topic, rollback, keep, drop or commit");
  }
  if (out.choice == TENON_EXHAUSTED_KEEP) {
    settings.max_checks.reset();
    settings.reserved_ms.reset();
  } else if (!settings.max_checks && !settings.reserved_ms) {
    settings.max_checks = kStockChecks;
    settings.reserved_ms = kStockReservedMs;
  }
  return out;
}

}  // namespace tenon::txn_default

// tenon.txn.default: undecided transactions are asked about as RocketMQ does it (plug-in ABI §17).
#include "stock_options.h"

#include "tenon/plugin.hpp"

#include <cstddef>
#include <cstdint>
#include <mutex>

namespace tenon::txn_default {
namespace {

using plugin::key;

constexpr tenon_config_key reloadable(tenon_config_key option) {
  option.flags |= TENON_KEY_RELOADABLE;
  return option;
}

struct TxnDefault {
  static constexpr tenon::plugin::About kAbout{
      .id = "tenon.txn.default",
      .version = TENON_VERSION,
      .name = "stock transaction check",
      .vendor = "Tenon",
      .doc = "asks producers about pending transactions until they answer"};
  static constexpr tenon_config_key kKeys[] = {
      reloadable(kTimeoutKey),
      reloadable(kIntervalKey),
      reloadable(kMaxChecksKey),
      reloadable(kReservedKey),
      key("count_visits",
          TENON_TYPE_BOOL,
          "false",
          "count every look at a transaction, as 4.9.8 does, not only questions",
          TENON_KEY_RELOADABLE),
      reloadable(kOnExhaustedKey)};
  using Interfaces = tenon::plugin::Offers<tenon::plugin::TxnCheck>;

  explicit TxnDefault(tenon::plugin::Host& own_host)
      : host(own_host) {
    reconfigure();
  }

  void reconfigure() {
    Options fresh = read_options(host);
    fresh.settings.count_visits = host.config().get("count_visits", false);
    const std::scoped_lock lock(mutex);
    options = fresh;
  }

  Options current() noexcept {
    const std::scoped_lock lock(mutex);
    return options;
  }

  std::int64_t next_round(std::int64_t now_ms) noexcept {
    return now_ms + current().settings.interval_ms;
  }

  tenon_status decide(const tenon_txn_round* round,
                      const tenon_half* first,
                      std::size_t stride,
                      std::size_t n,
                      tenon_half_verdict* out,
                      std::size_t out_stride,
                      tenon_error*) noexcept {
    const Settings settings = current().settings;
    for (std::size_t i = 0; i < n; ++i) {
      const tenon_half* half = TENON_AT(tenon_half, first, stride, i);
      const std::uint32_t verdict = tenon::txn_default::decide(settings, *round, *half);
      TENON_AT_MUT(tenon_half_verdict, out, out_stride, i)->action =
          spaced(verdict, settings, *round, *half);
    }
    return TENON_OK;
  }

  std::uint32_t exhausted(const tenon_half*) noexcept { return current().choice; }

  tenon::plugin::Host& host;
  std::mutex mutex{};
  Options options{};
};

}  // namespace
}  // namespace tenon::txn_default

TENON_PLUGINS(tenon::txn_default::TxnDefault);

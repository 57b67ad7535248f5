#include "log/trusted_time.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/file.h"
#include "tenon/base/log.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <string>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::int64_t kStoreEveryMs = 30'000;
/// Covers the age of the file and a short stop.
constexpr std::int64_t kRestartMs = 60'000;
/// Covers a record's way to the replica.
constexpr std::int64_t kTransferMs = 5'000;
constexpr std::int64_t kNotableDoubtMs = 60'000;

std::string text_of_time(std::int64_t ms) {
  const std::string number = std::to_string(ms);
  return fmt::format("{} {:08x}\n", number, crc32(as_bytes(number)));
}

}  // namespace

TrustedTime::TrustedTime(const Clock& clock,
                         const Log& log,
                         const std::filesystem::path& store_root)
    : clock_(clock),
      log_(log),
      path_(store_root / "config" / "trustedTime"),
      trusted_ms_(clock.wall_ms()),
      asked_ms_(steady_ms(clock)) {
  if (const auto file = read_whole_file(path_)) {
    const std::string& text = file.value();
    std::int64_t ms = 0;
    std::from_chars(text.data(), text.data() + text.size(), ms);
    if (ms > 0 && text == text_of_time(ms)) {
      stored_ms_ = ms;
      trusted_ms_ = std::min(trusted_ms_ - kRestartMs, ms) + kRestartMs;
    }
  }
}

void TrustedTime::arrived(std::span<const tenon_arrival> arrivals) noexcept {
  if (!log_.writable() && !arrivals.empty()) {
    master_ms_.store(arrivals.back().store_ms, std::memory_order_relaxed);
  }
}

std::int64_t TrustedTime::now_ms() {
  const std::scoped_lock lock(mutex_);
  const std::int64_t wall_ms = clock_.wall_ms();
  const std::int64_t before_ms = std::exchange(asked_ms_, steady_ms(clock_));
  const std::int64_t passed_ms = asked_ms_ - before_ms;
  if (const std::int64_t ms = master_ms_.exchange(0, std::memory_order_relaxed); ms > 0) {
    trusted_ms_ = std::min(wall_ms - kTransferMs, ms) + kTransferMs;
  } else {
    const std::int64_t target_ms =
        log_.writable() ? wall_ms : std::min(wall_ms, trusted_ms_ + passed_ms);
    trusted_ms_ = trust_by_degrees(trusted_ms_, target_ms, passed_ms);
  }
  return std::min(trusted_ms_, wall_ms);
}

void TrustedTime::persist() {
  const std::scoped_lock lock(file_mutex_);
  const std::int64_t ms = now_ms();
  const std::int64_t doubted_ms = clock_.wall_ms() - ms;
  const bool doubts = doubted_ms > kNotableDoubtMs && log_.writable();
  if (!std::exchange(doubts_, doubts) && doubts) {
    log_info("broker",
             "the clock has jumped ahead, or this broker was down; expiry catches up by at most a "
             "day in each hour behind_seconds={}",
             doubted_ms / 1000);
  }
  // A file that stays old only delays expiry after the next start.
  if (std::abs(ms - stored_ms_) >= kStoreEveryMs &&
      replace_file(path_, text_of_time(ms), {.make_directory = true})) {
    stored_ms_ = ms;
  }
}

}  // namespace tenon::broker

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
/// This margin covers the age of the file and a short stop.
constexpr std::int64_t kRestartMs = 60'000;
/// This margin covers a record's way to the replica.
constexpr std::int64_t kTransferMs = 5'000;
constexpr std::int64_t kNotableDoubtMs = 60'000;
/// This is the default retention of the log. A clock that was set to 1970 must not stop expiry for
/// good.
constexpr std::int64_t kBehindCountsMs = std::int64_t{72} * 3'600'000;
constexpr std::int64_t kLatestMs = std::int64_t{1} << 56;  ///< sums do not overflow
constexpr std::string_view kJumpMark = "jump/1 ";
constexpr std::int64_t kJumpMinMs = 1'000;
constexpr std::size_t kJumpsMax = 64;

}  // namespace

std::string TrustedTimes::text() const {
  std::string numbers = fmt::format("{} {} {}", trusted_ms, behind_ms, behind_left_ms);
  for (const Jump& jump : jumps) {
    numbers += fmt::format(" {}{} {}", kJumpMark, jump.from_ms, jump.age_ms);
  }
  return fmt::format("{} {:08x}\n", numbers, crc32(as_bytes(numbers)));
}

std::optional<TrustedTimes> TrustedTimes::parse(std::string_view text) {
  std::string_view rest = text;
  const auto next = [&rest] {
    std::int64_t ms = 0;
    const char* end = std::from_chars(rest.data(), rest.data() + rest.size(), ms).ptr;
    rest.remove_prefix(std::min(static_cast<std::size_t>(end - rest.data()) + 1, rest.size()));
    return std::clamp<std::int64_t>(ms, 0, kLatestMs);
  };
  TrustedTimes times{next(), next(), next()};
  while (rest.starts_with(kJumpMark)) {
    rest.remove_prefix(kJumpMark.size());
    times.jumps.push_back({next(), next()});
  }
  return times.trusted_ms > 0 && text == times.text() ? std::optional(times) : std::nullopt;
}

TrustedTime::TrustedTime(const Clock& clock,
                         const Log& log,
                         const std::filesystem::path& store_root)
    : clock_(clock),
      log_(log),
      path_(store_root / "config" / "trustedTime"),
      times_{.trusted_ms = clock.wall_ms()},
      asked_ms_(steady_ms(clock)) {
  const auto file = read_whole_file(path_);
  if (const auto stored = file ? TrustedTimes::parse(file.value()) : std::nullopt) {
    times_ = *stored;
    stored_ms_ = stored->trusted_ms;
    times_.trusted_ms = std::min(clock.wall_ms() - kRestartMs, stored_ms_) + kRestartMs;
  }
}

void TrustedTime::log_recovered() {
  const std::scoped_lock file(file_mutex_);
  const std::scoped_lock lock(mutex_);
  newest_ms_ = log_.recovered_store_ms();
  log_end_ = log_.log_bounds().end;
  // An operator deletes the file to have the clock believed. A damaged file says no such thing.
  if (std::error_code ignored;
      stored_ms_ == 0 && newest_ms_ > 0 && std::filesystem::exists(path_, ignored)) {
    log_warn("broker",
             "config/trustedTime is damaged; expiry goes on from the last message's time");
    times_.trusted_ms = std::min(times_.trusted_ms - kRestartMs, newest_ms_.load()) + kRestartMs;
  }
}

void TrustedTime::note_store_time(std::int64_t ms) noexcept {
  if (ms < newest_ms_.exchange(ms, std::memory_order_relaxed) - kNotableDoubtMs) {
    went_back_to_ms_.store(ms, std::memory_order_relaxed);
  }
}

void TrustedTime::arrived(std::span<const tenon_arrival> arrivals) noexcept {
  if (!log_.writable() && !arrivals.empty()) {
    master_ms_.store(arrivals.back().store_ms, std::memory_order_relaxed);
    note_store_time(arrivals.back().store_ms);
  }
}

/// A replica's own stop is no jump, because its master tells it how much time has passed.
void TrustedTime::note_jump(std::int64_t wall_ms, std::int64_t passed_ms) {
  auto& jumps = times_.jumps;
  for (auto& jump : jumps) {
    jump.age_ms += passed_ms;
  }
  const bool takes_over = !std::exchange(led_, log_.writable()) && led_;
  const std::int64_t before_ms = std::exchange(asked_wall_ms_, wall_ms);
  const std::int64_t from_ms = std::max(times_.trusted_ms, takes_over ? 0 : before_ms) + passed_ms;
  if (wall_ms - from_ms > kJumpMinMs) {
    jumps.insert(jumps.begin(), {from_ms, 0});
    jumps.resize(std::min(jumps.size(), kJumpsMax));
  }
}

std::int64_t TrustedTime::without_jumps(std::int64_t ms, std::int64_t kept_ms) {
  const std::scoped_lock lock(mutex_);
  for (const auto& [from_ms, age_ms] : times_.jumps) {
    ms = age_ms < kept_ms ? std::min(ms, from_ms + age_ms) : ms;
  }
  return ms;
}

std::int64_t TrustedTime::now_ms() {
  const std::scoped_lock lock(mutex_);
  const std::int64_t wall_ms = clock_.wall_ms();
  const std::int64_t agreed_ms = std::min(wall_ms, log_.doubts().group_ms(wall_ms));
  const std::int64_t before_ms = std::exchange(asked_ms_, steady_ms(clock_));
  const std::int64_t passed_ms = asked_ms_ - before_ms;
  note_jump(wall_ms, passed_ms);
  auto& [trusted_ms, behind_ms, behind_left_ms, jumps] = times_;
  if (const std::int64_t ms = master_ms_.exchange(0, std::memory_order_relaxed); ms > 0) {
    trusted_ms = std::min(wall_ms - kTransferMs, ms) + kTransferMs;
  } else {
    const std::int64_t target_ms =
        log_.writable() ? agreed_ms : std::min(agreed_ms, trusted_ms + passed_ms);
    trusted_ms = trust_by_degrees(trusted_ms, target_ms, passed_ms);
  }
  if (log_end_ != TENON_NO_LIMIT) {
    const std::uint64_t end = log_.log_bounds().end;
    if (std::exchange(log_end_, end) != end && log_.writable()) {
      // The log may have been idle since long before the clock went back.
      newest_ms_ = std::max(newest_ms_.load(), behind_left_ms > 0 ? 0 : trusted_ms);
      note_store_time(std::max(wall_ms, log_.doubts().group_ms(wall_ms)));
    }
  }
  behind_ms += passed_ms;
  behind_left_ms = std::max<std::int64_t>(behind_left_ms - passed_ms, 0);
  if (const std::int64_t ms = went_back_to_ms_.exchange(0, std::memory_order_relaxed); ms > 0) {
    behind_ms = behind_left_ms > 0 ? std::min(behind_ms, ms) : ms;
    behind_left_ms = kBehindCountsMs;
  }
  return std::min({trusted_ms, agreed_ms, behind_left_ms > 0 ? behind_ms : wall_ms});
}

void TrustedTime::persist() {
  const std::scoped_lock lock(file_mutex_);
  const std::int64_t doubted_ms = clock_.wall_ms() - now_ms();
  TrustedTimes times;
  {
    const std::scoped_lock reading(mutex_);
    times = times_;
  }
  const bool is_behind = times.behind_left_ms > 0;
  const bool doubts = doubted_ms > kNotableDoubtMs && log_.writable();
  if (!std::exchange(doubts_, doubts) && doubts) {
    log_info("broker",
             "{} behind_seconds={}",
             is_behind
                 ? "a clock that was behind has stored messages; expiry goes by it for three days"
                 : "the clock has jumped ahead, or this broker was down; messages expire later, "
                   "so that they get their whole retention",
             doubted_ms / 1000);
  }
  // A file that stays old only delays expiry after the next start.
  const bool is_news = is_behind && !stored_behind_;
  if ((is_news || std::abs(times.trusted_ms - stored_ms_) >= kStoreEveryMs) &&
      replace_file(path_, times.text(), {.make_directory = true})) {
    stored_ms_ = times.trusted_ms;
    stored_behind_ = is_behind;
  }
}

}  // namespace tenon::broker

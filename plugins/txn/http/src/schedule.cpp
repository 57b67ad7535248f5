#include "schedule.h"

#include <algorithm>
#include <cstdlib>
#include <stdexcept>
#include <utility>

#include <openssl/sha.h>

namespace tenon::txn_http {
namespace {

constexpr std::int64_t kSoonMs = 1'000;
/// A round begins a moment after the time from which the next is planned.
constexpr std::int64_t kSlackMs = 100;
/// Early rounds are at least so many times their own length apart.
constexpr std::int64_t kRestFactor = 10;

auto digest_of(std::string_view text) {
  std::array<unsigned char, SHA256_DIGEST_LENGTH> digest{};
  if (SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(), digest.data()) ==
      nullptr) {
    throw std::runtime_error("OpenSSL cannot compute a SHA-256");
  }
  return digest;
}

}  // namespace

/// A clock that is set back puts nothing off.
bool Schedule::is_due(std::int64_t last_ms, std::int64_t now_ms) const {
  return now_ms < last_ms || now_ms - last_ms >= settings_.interval_ms - kSlackMs;
}

void Schedule::consult(Respondent& endpoint, std::string question, Pending& pending) const {
  const bool unclear = pending.answer == Answer::kUnknown || pending.answer == Answer::kFailed;
  if (unclear && is_due(pending.asked_ms, pending.seen_ms)) {
    pending.again = pending.answer == Answer::kUnknown;
    pending.asked_ms = pending.seen_ms;
    pending.reply = nullptr;
  }
  if (!pending.reply) {
    pending.reply = endpoint.ask(std::move(question), pending.again);
  }
  pending.answer = pending.reply ? pending.reply->load() : Answer::kAwaited;
}

std::uint32_t Schedule::decide(const tenon_txn_round& round,
                               const tenon_half& half,
                               Respondent* endpoint) {
  std::uint32_t verdict = txn_default::decide(settings_, round, half);
  if (verdict != TENON_TXN_CHECK && verdict != TENON_TXN_EXHAUSTED) {
    return verdict;
  }
  const std::int64_t now_ms = round.round_start_ms;
  std::string question = question_about(half);
  Pending& pending = pending_[digest_of(question)];
  pending.seen_ms = now_ms;
  if (endpoint != nullptr) {
    consult(*endpoint, std::move(question), pending);
    if (pending.answer == Answer::kCommit) {
      return TENON_TXN_COMMIT;
    }
    if (pending.answer == Answer::kRollback) {
      return TENON_TXN_ROLLBACK;
    }
    if (pending.answer == Answer::kAwaited && std::abs(now_ms - pending.asked_ms) < patience_ms_) {
      return TENON_TXN_LATER;
    }
    if (pending.answer != Answer::kUnknown) {
      verdict = TENON_TXN_CHECK;  // it may have committed, so it is not given up
    }
  }
  // Early rounds must not use up the check-backs.
  if ((half.checks_sent != pending.checks && !is_due(pending.checked_ms, now_ms)) ||
      txn_default::spaced(verdict, settings_, round, half) == TENON_TXN_LATER) {
    return TENON_TXN_LATER;
  }
  pending.checks = half.checks_sent;
  pending.checked_ms = now_ms;
  return verdict;
}

std::int64_t Schedule::next_round(std::int64_t began_ms, std::int64_t now_ms) {
  // A round stops at a young message, which may hide older ones for the length of `timeout`.
  std::erase_if(pending_, [&](const auto& entry) {
    return std::abs(began_ms - entry.second.seen_ms) - 2 * settings_.interval_ms >
           settings_.timeout_ms;
  });
  const std::int64_t regular_ms = began_ms + settings_.interval_ms;
  std::int64_t next_ms = regular_ms;
  for (const auto& [digest, pending] : pending_) {
    if (pending.answer == Answer::kAwaited) {
      next_ms = began_ms;
      break;
    }
    for (const std::int64_t last_ms : {pending.asked_ms, pending.checked_ms}) {
      if (!is_due(last_ms, began_ms)) {
        next_ms = std::min(next_ms, last_ms + settings_.interval_ms);
      }
    }
  }
  const std::int64_t rested_ms = began_ms + std::max(kSoonMs, kRestFactor * (now_ms - began_ms));
  return std::min(regular_ms, std::max(next_ms, rested_ms));
}

}  // namespace tenon::txn_http

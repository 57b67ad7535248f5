// Who is asked about a pending transaction, and when: first its endpoint, then a producer, and each
// at most once in an interval.
//
// A round never waits for the network. It sends the questions, and asks for an early round that
// collects the answers. Nothing is stored: after a reload or a fail-over the questions are repeated.
#pragma once

#include "exchange.h"
#include "stock_rules.h"

#include <array>
#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

namespace tenon::txn_http {

/// Where an answer will arrive. To let go of it withdraws a question that has not been sent.
using Reply = std::shared_ptr<std::atomic<Answer>>;

class Respondent {
 public:
  virtual ~Respondent() = default;
  /// Does not block. @param again  the last answer was "unknown"
  /// @return null if too many questions wait
  virtual Reply ask(std::string question, bool again) = 0;
};

/// Thread: one at a time.
class Schedule {
 public:
  /// @param patience_ms  how long the check-back waits for the endpoint
  Schedule(const txn_default::Settings& settings, std::int64_t patience_ms)
      : settings_(settings),
        patience_ms_(patience_ms) {}

  /// @param endpoint  null if none knows this transaction
  /// @return TENON_TXN_...
  std::uint32_t decide(const tenon_txn_round& round, const tenon_half& half, Respondent* endpoint);

  /// Also forgets the transactions that rounds no longer show.
  /// @param began_ms, now_ms  when the last round began and ended
  std::int64_t next_round(std::int64_t began_ms, std::int64_t now_ms);

 private:
  struct Pending {
    Reply reply{};
    Answer answer = Answer::kFailed;  ///< as the last round saw it
    bool again = false;
    std::uint32_t checks = 0;  ///< checks_sent at checked_ms
    std::int64_t asked_ms = 0;
    std::int64_t checked_ms = 0;
    std::int64_t seen_ms = 0;
  };

  bool is_due(std::int64_t last_ms, std::int64_t now_ms) const;
  void consult(Respondent& endpoint, std::string question, Pending& pending) const;

  const txn_default::Settings settings_;
  const std::int64_t patience_ms_;
  /// By the SHA-256 of the question, as an offset may be another message's after a fail-over.
  std::map<std::array<unsigned char, 32>, Pending> pending_{};
};

}  // namespace tenon::txn_http

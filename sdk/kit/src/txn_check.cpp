// tenon.txn-check/1
#include "arguments.h"
#include "subject.h"

#include "tenon/host/thread_tag.h"

#include <cstdint>
#include <vector>

namespace tenon::kit {
namespace {

/// Half messages: new, due, immune, often asked about, very old, and from a clock that is ahead.
StridedArray<tenon_half> sample_half_messages(std::int64_t now_ms,
                                              const std::vector<GuardedBytes>& properties) {
  constexpr std::int64_t kAgesMs[] = {0, 1'000, 90'000, 3'600'000, 30 * 86'400'000LL, -60'000};
  StridedArray<tenon_half> half_messages(4 * std::size(kAgesMs));
  for (std::uint32_t i = 0; i < half_messages.size(); ++i) {
    tenon_half& h = half_messages[i];
    h.half_offset = i;
    h.born_ms = now_ms - kAgesMs[i / 4];
    h.store_ms = std::min(h.born_ms, now_ms);
    h.op_newest_born_ms = now_ms;
    h.immunity_s = i % 4 == 1 ? 600 : -1;
    h.checks_sent = i % 4 == 2 ? 1'000 : i % 2;
    h.visits = h.checks_sent + i;
    h.flags = i % 4;
    h.body_bytes = 100;
    h.group = host::abi_str("Payments");
    h.topic = host::abi_str("Orders");
    h.properties = properties[i % properties.size()].bytes();
  }
  return half_messages;
}

}  // namespace

void check_txn_check(const Session& session) {
  session.rule("starts, with every required function");
  Subject subject(session);
  const auto t = subject.interface<tenon_txn_check>(TENON_TXN_CHECK_IID);
  subject.activate();

  session.rule("the next round is in the future");
  const std::int64_t now_ms = system_clock().wall_ms();
  {
    const host::ControlScope control;
    session.calling("next_round");
    const std::int64_t next_ms = t->next_round(t.self, now_ms);
    require(next_ms > now_ms,
            "next_round({}) returned {}; it is a time, not an interval",
            now_ms,
            next_ms);
  }

  session.rule("gives each half message a known verdict");
  const host::ThreadTag worker(TENON_AT_WORKER);
  const std::vector<GuardedBytes> properties = sample_properties(session);
  const StridedArray<tenon_half> half_messages = sample_half_messages(now_ms, properties);
  const tenon_txn_round round{
      sizeof(tenon_txn_round), TENON_ROUND_OP_EXHAUSTED, now_ms, now_ms, 0, 0};
  for (const std::size_t n : {std::size_t{0}, std::size_t{1}, half_messages.size()}) {
    const StridedArray<tenon_half_verdict> out(n);
    session.succeed("decide", [&](tenon_error* err) {
      return t->decide(t.self,
                       &round,
                       half_messages.first(),
                       half_messages.kStride,
                       n,
                       out.first(),
                       out.kStride,
                       err);
    });
    out.require_gaps_untouched("decide");
    for (std::size_t i = 0; i < n; ++i) {
      require(out[i].action <= TENON_TXN_ROLLBACK,
              "decide chose the action {}, which is no TENON_TXN_...",
              out[i].action);
    }
  }

  session.rule("knows what to do after the last check");
  session.calling("exhausted");
  std::vector<std::uint32_t> outcomes;
  for (std::uint32_t i = 0; i < half_messages.size(); ++i) {
    const std::uint32_t choice = t->exhausted(t.self, &half_messages[i]);
    require(choice <= TENON_EXHAUSTED_COMMIT,
            "exhausted returned {}, which is no TENON_EXHAUSTED_...",
            choice);
    outcomes.push_back(i % 3);
  }
  if (t->resolved != nullptr) {
    session.rule("hears of outcomes on several threads");
    session.concurrently("resolved", TENON_AT_WORKER, [&] {
      t->resolved(t.self,
                  half_messages.first(),
                  half_messages.kStride,
                  half_messages.size(),
                  outcomes.data());
    });
  }
  finish_and_replace(session, subject);
}

}  // namespace tenon::kit

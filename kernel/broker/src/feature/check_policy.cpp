#include "feature/check_policy.h"

#include "tenon/host/call.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <limits>
#include <mutex>

namespace tenon::broker {
namespace {

constexpr std::int64_t kRoundMinMs = 1'000;
constexpr std::int64_t kRoundMaxMs = 3'600'000;

}  // namespace

Result<> CheckPolicy::use(host::Instance* instance) {
  host::Interface<tenon_txn_check> check;
  if (instance != nullptr) {
    TENON_TRY(check, instance->interface<tenon_txn_check>(TENON_TXN_CHECK_IID));
  }
  const std::unique_lock lock(mutex_);
  instance_ = instance;
  check_ = check;
  version_.fetch_add(1);
  return ok();
}

std::int64_t CheckPolicy::next_round(std::int64_t now_ms) {
  const host::ControlScope control(resigning_);
  if (!control.owns()) {
    return 0;
  }
  const std::shared_lock lock(mutex_);
  if (instance_ == nullptr) {
    return std::numeric_limits<std::int64_t>::max();
  }
  const host::Call call(check_.meter, "next_round");
  const std::int64_t next_ms = check_->next_round(check_.self, now_ms);
  return std::clamp(call.failed() ? now_ms : next_ms, now_ms + kRoundMinMs, now_ms + kRoundMaxMs);
}

void CheckPolicy::set_resigning(bool on) noexcept {
  resigning_.store(on);
  host::ControlScope::wake_waiting();
}

template <class R, class Call>
R CheckPolicy::forward(const char* function, R without, const Call& call) {
  const host::ThreadTag worker(TENON_AT_WORKER);
  const std::shared_lock lock(mutex_);
  return instance_ == nullptr ? without : call(host::Call(check_.meter, function));
}

tenon_status CheckPolicy::ask(const tenon_txn_round* round,
                              const tenon_half* halves,
                              std::size_t stride,
                              std::size_t n,
                              tenon_half_verdict* out,
                              std::size_t out_stride) {
  return forward("decide", tenon_status{TENON_NOT_FOUND}, [&](const host::Call& call) {
    host::ErrorBuffer error;
    const tenon_status status =
        check_->decide(check_.self, round, halves, stride, n, out, out_stride, error.raw());
    if (status < 0) {
      call.fail(error.make_error(status).detail);
    }
    for (std::size_t i = 0; i < n; ++i) {
      if (TENON_AT(tenon_half_verdict, out, out_stride, i)->action > TENON_TXN_ROLLBACK) {
        call.fail("it gives no valid verdict");
      }
    }
    return call.failed() ? tenon_status{TENON_INTERNAL} : status;
  });
}

const tenon_txn_check& CheckPolicy::table() noexcept {
  static const tenon_txn_check kTable{
      sizeof kTable,
      0,
      [](void* self, std::int64_t now_ms) noexcept {
        return static_cast<CheckPolicy*>(self)->next_round(now_ms);
      },
      [](void* self,
         const tenon_txn_round* round,
         const tenon_half* halves,
         std::size_t stride,
         std::size_t n,
         tenon_half_verdict* out,
         std::size_t out_stride,
         tenon_error*) noexcept {
        auto& p = *static_cast<CheckPolicy*>(self);
        if (const tenon_status status = p.ask(round, halves, stride, n, out, out_stride);
            status != TENON_INTERNAL) {
          return status;
        }
        // It is asked about each alone, so that one message holds up no other.
        for (std::size_t i = 0; i < n; ++i) {
          const tenon_half* const half = TENON_AT(tenon_half, halves, stride, i);
          tenon_half_verdict& verdict = *TENON_AT_MUT(tenon_half_verdict, out, out_stride, i);
          verdict = {};
          if (n == 1 || p.resigning_ || p.ask(round, half, stride, 1, &verdict, out_stride) < 0) {
            verdict = {TENON_TXN_LATER, 0, 0};
          }
        }
        return tenon_status{TENON_OK};
      },
      [](void* self, const tenon_half* half) noexcept {
        auto& p = *static_cast<CheckPolicy*>(self);
        static constexpr std::uint32_t kKeep = TENON_EXHAUSTED_KEEP;
        return p.forward("exhausted", kKeep, [&](const host::Call& call) {
          const std::uint32_t choice = p.check_->exhausted(p.check_.self, half);
          if (choice > TENON_EXHAUSTED_COMMIT) {
            call.fail("it gives no valid verdict");
          }
          return call.failed() ? kKeep : choice;
        });
      },
      [](void* self,
         const tenon_half* halves,
         std::size_t stride,
         std::size_t n,
         const std::uint32_t* how) noexcept {
        auto& p = *static_cast<CheckPolicy*>(self);
        const std::shared_lock lock(p.mutex_);
        if (p.check_->resolved != nullptr) {
          const host::Call call(p.check_.meter, "resolved");
          const host::ThreadTag worker(TENON_AT_WORKER);
          p.check_->resolved(p.check_.self, halves, stride, n, how);
        }
      }};
  return kTable;
}

}  // namespace tenon::broker

#include "dead_letter_sends.h"

#include "tenon/letters/journal.h"
#include "tenon/ops/status.h"
#include "tenon/proto/message.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <thread>
#include <utility>

namespace tenon::ops {
namespace {

/// Of a dead letter that tenon.feature.pop has written.
constexpr std::string_view kPoppedProperty = "TENON_POP";

constexpr std::int64_t kWindowMaxLetters = 100;
constexpr std::size_t kWindowMaxBytes = std::size_t{1} << 20;

/// Without what steered an earlier delivery, and would delay, divert or multiply this one.
std::string properties_for_resend(std::string_view properties) {
  using namespace proto::prop;
  constexpr std::array kSpent{kDelay,
                              kWait,
                              kRealTopic,
                              kRealQueueId,
                              kTransactionPrepared,
                              kReconsumeTime,
                              kMaxReconsumeTimes,
                              kConsumeStartTime,
                              kMinOffset,
                              kMaxOffset,
                              kCluster,
                              kInnerMultiDispatch,
                              kInnerMultiQueueOffset,
                              kPoppedProperty,
                              letters::kDiedAt,
                              std::string_view("POP_CK")};
  std::string kept;
  for (proto::PropertyIterator it(properties); it.next();) {
    if (std::ranges::count(kSpent, it.name()) == 0 && !it.name().starts_with("TIMER_")) {
      proto::append_property(kept, it.name(), it.value());
    }
  }
  return kept;
}

/// POP reads only %RETRY%group+topic, and other consumers only %RETRY%group. What the group does now
/// counts, and while it does nothing, how the letter has died.
std::string retry_topic_for(const std::string& group,
                            const std::vector<QueueProgress>& progress,
                            const Message& letter) {
  const std::string plain = std::string(proto::kRetryPrefix) + group;
  const std::string topic(letter.property(proto::prop::kRetryTopic));
  bool pulled = false;
  bool popped = !letter.property(kPoppedProperty).empty();
  for (const QueueProgress& queue : progress) {
    pulled = pulled || (queue.topic == topic && !queue.holder.empty());
    popped = popped || (queue.topic == topic && queue.pop);
  }
  return !topic.empty() && popped && !pulled ? plain + '+' + topic : plain;
}

}  // namespace

ResendPace::ResendPace(std::int64_t per_second)
    : interval_(per_second > 0 ? 1'000'000'000 / per_second : 0),
      window_max_(static_cast<std::size_t>(per_second > 0 ? std::min(per_second, kWindowMaxLetters)
                                                          : kWindowMaxLetters)) {}

bool ResendPace::is_full(std::size_t letters, std::size_t bytes) const noexcept {
  return letters >= window_ || bytes >= kWindowMaxBytes;
}

bool ResendPace::wait(const Cluster& cluster, std::size_t letters) {
  using Clock = std::chrono::steady_clock;
  constexpr std::chrono::milliseconds kLookAgain{50};
  if (Clock::now() >= due_) {
    window_ = std::min(window_ * 2, window_max_);
  }
  while (begun_) {
    if (!cluster.keep_going()) {
      return false;
    }
    if (Clock::now() >= due_) {
      break;
    }
    std::this_thread::sleep_until(std::min(due_, Clock::now() + kLookAgain));
  }
  const auto takes = interval_ * static_cast<std::int64_t>(letters);
  // Time that a slow broker has cost is not made up for by a burst.
  due_ = begun_ ? std::max(due_ + takes, Clock::now()) : Clock::now() + takes;
  begun_ = true;
  return true;
}

Result<std::vector<Result<Receipt>>> send_letters(const Cluster& cluster,
                                                  const std::string& group,
                                                  std::vector<Message> letters) {
  using namespace proto::sys_flag;
  const std::string broker = letters.front().broker;
  std::vector<QueueProgress> progress;
  if (std::ranges::any_of(letters, [](const Message& letter) {
        return !letter.property(proto::prop::kRetryTopic).empty();
      })) {
    Cluster one = cluster;
    TENON_TRY(one.narrow(broker));
    TENON_TRY(progress, group_progress(one, group));
  }
  std::vector<Outgoing> messages;
  messages.reserve(letters.size());
  for (Message& letter : letters) {
    messages.push_back({.topic = retry_topic_for(group, progress, letter),
                        .queue = 0,
                        .properties = properties_for_resend(letter.properties),
                        .body = std::move(letter.body),
                        .flag = letter.flag,
                        .sys_flag = letter.sys_flag & (kCompressed | kCompressionMask | kMultiTags),
                        .born_ms = letter.born_ms,
                        .create_topic = true});
  }
  return send_pipelined(cluster, broker, std::move(messages));
}

}  // namespace tenon::ops

#include "endpoint.h"

#include <array>
#include <exception>
#include <utility>

namespace tenon::txn_http {

Endpoint::Endpoint(plugin::Host& host, Target target, std::chrono::milliseconds timeout)
    : host_(host),
      target_(std::move(target)),
      timeout_(timeout) {
  for (const auto& [answer, word] : {std::pair{Answer::kCommit, "commit"},
                                     std::pair{Answer::kRollback, "rollback"},
                                     std::pair{Answer::kUnknown, "unknown"},
                                     std::pair{Answer::kFailed, "failed"}}) {
    const std::array labels{tenon_kv{plugin::str("url"), plugin::str(target_.name())},
                            tenon_kv{plugin::str("answer"), plugin::str(word)}};
    plugin::ErrorText error;
    error.check(host.metrics.counter(host.ctx(),
                                     plugin::str("txn_http_requests_total"),
                                     labels.data(),
                                     labels.size(),
                                     &counters_[answer],
                                     error.raw()));
  }
}

void Endpoint::start(std::uint32_t threads) {
  stop_ = {};
  threads_.reserve(threads);
  const tenon_task task = [](void* self, std::uint64_t) noexcept {
    static_cast<Endpoint*>(self)->work();
  };
  while (threads_.size() < threads) {
    std::uint64_t id = 0;
    const tenon_status status =
        host_.exec.thread(host_.ctx(), plugin::str("txn-http"), task, this, 0, &id);
    if (status < 0) {
      throw plugin::Failure(status, "cannot start a thread for " + target_.name());
    }
    threads_.push_back(id);
  }
}

void Endpoint::stop() noexcept {
  stop_.request_stop();
  for (const std::uint64_t id : std::exchange(threads_, {})) {
    host_.exec.join(host_.ctx(), id);
  }
}

Reply Endpoint::ask(std::string question, bool again) {
  constexpr std::size_t kWaitingMaxBytes = std::size_t{4} << 20;
  const std::scoped_lock lock(mutex_);
  // Transactions that stay unknown leave room for new ones.
  if (waiting_bytes_ >= (again ? kWaitingMaxBytes / 2 : kWaitingMaxBytes)) {
    return nullptr;
  }
  Reply reply = std::make_shared<std::atomic<Answer>>(Answer::kAwaited);
  waiting_.push_back({std::move(question), reply});
  waiting_bytes_ += waiting_.back().text.size();
  wake_.notify_one();
  return reply;
}

std::optional<Endpoint::Question> Endpoint::take() {
  std::unique_lock lock(mutex_);
  wake_.wait(lock, stop_.get_token(), [this] { return !waiting_.empty(); });
  if (stop_.stop_requested()) {
    return std::nullopt;
  }
  Question first = std::move(waiting_.front());
  waiting_.pop_front();
  waiting_bytes_ -= first.text.size();
  return first;
}

void Endpoint::work() noexcept {
  while (const auto question = take()) {
    if (const Reply reply = question->reply.lock()) {
      Answer answer = Answer::kFailed;
      try {
        answer = send(question->text);
      } catch (const std::exception& error) {  // no wrapper guards a plug-in's own thread
        host_.error("a question has failed", {{"url", target_.name()}, {"reason", error.what()}});
      }
      std::atomic_ref(*counters_.at(answer)).fetch_add(1, std::memory_order_relaxed);
      reply->store(answer);
    }
  }
}

Answer Endpoint::send(std::string_view question) {
  const Result<Answer> answer = target_.call(question, timeout_, stop_.get_token());
  if (answer) {
    return answer.value();
  }
  if (!stop_.stop_requested()) {
    const std::scoped_lock lock(mutex_);
    failure_ = answer.error().detail;
    failed_ns_ = host_.mono_ns();
  }
  return Answer::kFailed;
}

std::optional<std::string> Endpoint::failure_within(std::chrono::milliseconds time) const {
  const std::scoped_lock lock(mutex_);
  return std::chrono::nanoseconds(host_.mono_ns() - failed_ns_) < time ? failure_ : std::nullopt;
}

}  // namespace tenon::txn_http

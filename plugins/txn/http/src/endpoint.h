// The questions that wait for one endpoint, and the threads that send them. Endpoints share neither,
// so a slow one holds up no other.
#pragma once

#include "schedule.h"
#include "target.h"

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <map>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

namespace tenon::txn_http {

/// Thread: control for the constructor, start() and stop(); any otherwise.
class Endpoint final : public Respondent {
 public:
  Endpoint(plugin::Host& host, Target target, std::chrono::milliseconds timeout);

  const Target& target() const noexcept { return target_; }

  /// Call stop() even if this throws.
  void start(std::uint32_t threads);
  /// Breaks off the requests that are under way, and joins the threads.
  void stop() noexcept;

  Reply ask(std::string question, bool again) override;

  /// Why the last failed request has failed, unless that is longer ago.
  std::optional<std::string> failure_within(std::chrono::milliseconds time) const;

 private:
  struct Question {
    std::string text{};
    Reply::weak_type reply{};
  };

  void work() noexcept;
  std::optional<Question> take();
  Answer send(std::string_view question);

  plugin::Host& host_;
  const Target target_;
  const std::chrono::milliseconds timeout_;
  std::map<Answer, std::uint64_t*> counters_{};  ///< the host's cells
  std::vector<std::uint64_t> threads_{};
  std::stop_source stop_{};

  mutable std::mutex mutex_{};  ///< guards what follows
  std::condition_variable_any wake_{};
  std::deque<Question> waiting_{};
  std::size_t waiting_bytes_ = 0;
  std::optional<std::string> failure_{};
  std::uint64_t failed_ns_ = 0;
};

}  // namespace tenon::txn_http

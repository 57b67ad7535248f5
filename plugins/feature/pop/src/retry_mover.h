// Pull consumers get their retries through %RETRY%group, and POP through %RETRY%group+topic. When a
// consumer group has changed from one kind to the other, this copies its retries to where it now looks.
#pragma once

#include "pop_service.h"

#include "tenon/base/periodic_worker.h"

#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>

namespace tenon::pop {

/// Thread: any; start() and stop() in turn, while the service runs.
class RetryMover {
 public:
  RetryMover(feature::Broker& broker, PopService& service)
      : broker_(broker),
        service_(service) {}

  void start();
  void stop() { worker_.stop(); }  ///< idempotent
  /// The topic has a new message, or a new offset. Does not block.
  void note(std::string_view topic);

 private:
  /// One retry topic, and where its messages go.
  struct Move {
    std::string from{};
    std::string group{};
    std::string topic{};  ///< of a retry that does not name its own
    bool to_pop = false;
  };

  void run();
  /// @return whether retries may be left in it
  bool visit(const std::string& retry_topic);
  bool is_subscribed(std::string_view group, std::string_view topic) const;
  /// The topics that the consumer group has popped within the time of a lease.
  std::set<std::string> popped_topics(std::string_view group) const;
  std::optional<Move> plan(const std::string& retry_topic) const;
  /// @return false if it has to be tried again later
  bool move_queue(const Move& move, std::int32_t queue_id);
  tenon_append_result copy(const Move& move, const proto::MessageView& retry);
  std::int64_t first_unread(std::string_view retry_topic, std::int32_t queue_id) const;

  feature::Broker& broker_;
  PopService& service_;
  std::mutex mutex_{};
  std::set<std::string, std::less<>> noted_{};  ///< guarded by mutex_
  bool idle_ = false;                           ///< the same; the worker sleeps until a note
  PeriodicWorker worker_{};
};

}  // namespace tenon::pop

// The running consumer behind PopConsumer. It waits with notifications, one at each broker of each
// topic, and pops only where there is something. Pops that waited at several brokers at once would
// take messages for a caller that has returned, and their invisible time would run out unseen.
#pragma once

#include "client/topic_info.h"

#include "tenon/proto/bodies.h"
#include "tenon/proto/command.h"
#include "tenon/sdk/pop_consumer.h"

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace tenon::sdk::detail {

/// Names are those that servers use. Callbacks may keep it alive longer than the client, and
/// therefore do not use the client. Thread: any.
class PopCore : public std::enable_shared_from_this<PopCore> {
 public:
  /// Joins the group. @param options  checked
  static Result<std::shared_ptr<PopCore>> create(ClientCore& client, PopConsumerOptions options);
  PopCore(ClientCore& client, PopConsumerOptions options);

  const std::string& group() const noexcept { return options_.group; }
  Result<std::vector<Delivery>> receive(const ReceiveOptions& options);
  Result<void> subscribe(const std::string& topic, const Subscription& subscription);
  Result<void> unsubscribe(const std::string& topic);
  void stop();

 private:
  /// One topic at one broker.
  struct Source {
    proto::SubscriptionData wanted{};
    std::string broker{};
    bool ready = true;             ///< a pop may find something; else a notification is needed
    bool watched = false;          ///< a notification is under way
    std::int64_t rest_ms = 0;      ///< no request before this time
    int empty_pops = 0;            ///< in a row
    std::uint64_t turn = 0;        ///< of its last pop
    std::string attempt_id{};      ///< of an ordered pop whose response was lost
    std::optional<Error> error{};  ///< of its last request
  };
  using SourcePtr = std::shared_ptr<Source>;
  struct Topic {
    proto::SubscriptionData wanted{};
    TopicInfoPtr route{};
    std::map<std::string, SourcePtr> sources{};  ///< by broker
    std::int64_t looked_ms = 0;
    bool looking = false;
    bool answered = false;         ///< a lookup has ended
    std::optional<Error> error{};  ///< of the last lookup
  };
  /// Requests that are started once the lock is released.
  using Requests = std::vector<std::function<void()>>;

  // Under the lock.
  void follow_route(Topic& topic);
  void plan_lookup(const std::shared_ptr<Topic>& topic, Requests& out);
  void plan_watch(const SourcePtr& source, Requests& out);
  SourcePtr next_ready();
  std::int64_t next_deadline_ms() const;
  Error named(Error error, std::string_view topic) const;
  std::optional<Error> failure() const;
  void note_failure(Source& source, Error error);
  void announce();
  void wake();

  Result<void> add_topic(const std::string& topic, const Subscription& subscription);
  void start_requests(std::unique_lock<std::mutex>& lock);
  void on_notification(Source& source, Result<proto::Command> response);
  Result<std::vector<Delivery>> pop(std::unique_lock<std::mutex>& lock,
                                    Source& source,
                                    const ReceiveOptions& options);
  std::vector<Delivery> wanted_of(const Source& source, proto::Command response);
  void show_to_hooks(const std::vector<Delivery>& deliveries) const;

  ClientCore& client_;
  const PopConsumerOptions options_;
  std::mutex mutex_{};
  std::condition_variable_any changed_{};
  std::uint64_t changes_ = 0;
  std::map<std::string, std::shared_ptr<Topic>> topics_{};
  std::uint64_t turns_ = 0;
  bool stopped_ = false;
};

}  // namespace tenon::sdk::detail

// Requests to the source. While the mirror's thread waits for one, it handles the other responses, so
// copying goes on and nothing needs a lock.
#pragma once

#include "inbox.h"

#include "tenon/net/io_pool.h"
#include "tenon/net/rpc_client.h"
#include "tenon/proto/bodies.h"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace tenon::mirror {

/// Under this name the mirror pulls and commits at the source.
inline constexpr std::string_view kSourceGroup = "tenon_mirror";

struct Options {
  std::vector<std::string> namesrv{};
  std::string access_key{};
  std::string secret_key{};
  std::shared_ptr<net::TlsClient> tls{};
  std::chrono::milliseconds interval{5'000};
  std::chrono::milliseconds timeout{30'000};
};

/// Thread: the mirror's. Whatever waits returns kCancelled when an order or the end of the tenure is due.
class Source {
 public:
  using Response = Result<proto::Command>;

  /// @param between  is called after each look into the inbox
  /// @throws std::runtime_error if there is no thread for the network
  Source(const Options& options, std::string broker, Inbox& inbox, std::function<void()> between);
  ~Source();
  Source(const Source&) = delete;
  Source& operator=(const Source&) = delete;

  const Options& options() const noexcept { return options_; }
  const std::string& broker() const noexcept { return broker_; }
  const std::string& master() const noexcept { return master_; }  ///< empty until it is found
  /// Whether the name servers named a master when they last responded.
  bool has_master() const noexcept { return has_master_; }
  /// For how long no response has come.
  std::chrono::nanoseconds silence() const noexcept {
    return std::chrono::steady_clock::now() - heard_;
  }
  const std::string& cluster() const noexcept { return cluster_; }
  const std::set<std::string>& broker_groups() const noexcept { return broker_groups_; }

  /// Finds the master. @param topics  whose routes may tell it, if the name server lists no brokers
  /// @return kNotFound if the source has no broker group of this name
  Result<> locate(const std::set<std::string>& topics);
  Result<std::optional<proto::TopicRoute>> route(const std::string& topic);
  /// Leaves out the topics that have none. @param denied  if given, it receives refusals by topic
  Result<std::map<std::string, proto::TopicRoute>> routes(
      const std::set<std::string>& topics, std::map<std::string, std::string>* denied = nullptr);
  /// Of all its broker groups.
  Result<std::vector<std::string>> topic_names();

  /// To the master. `done` runs on this thread.
  void send(proto::Command request, std::function<void(Response)> done);
  Response ask(proto::Command request);
  Result<std::vector<proto::Command>> ask_all(std::vector<proto::Command> requests);
  /// Handles what has come, and waits so long if nothing has.
  Result<> breathe(std::chrono::milliseconds patience = {});
  /// From now on only a forced order interrupts, or again any.
  void hold_on(bool held) noexcept { holds_on_ = held; }
  /// For a forced order: from now on a wait fails with kNotReady after a few seconds, or again never.
  void hurry(bool hurried) noexcept;

 private:
  void send_to(const std::string& address,
               proto::Command request,
               std::chrono::milliseconds timeout,
               std::function<void(Response)> done);
  Response ask_name_servers(const proto::Command& request);
  /// @param name_server  empty: the master is asked
  Result<std::vector<proto::Command>> gather(std::vector<proto::Command> requests,
                                             const std::string& name_server);

  const Options& options_;
  const std::string broker_;
  Inbox& inbox_;
  const std::function<void()> between_;
  std::unique_ptr<net::IoPool> pool_{};
  std::unique_ptr<net::RpcClient> rpc_{};
  std::string master_{};
  std::string cluster_{};
  std::set<std::string> broker_groups_{};
  std::chrono::steady_clock::time_point heard_ = std::chrono::steady_clock::now();
  std::size_t name_server_ = 0;
  std::string responsive_{};  ///< the name server that has responded last
  bool has_master_ = false;
  bool holds_on_ = false;
  std::optional<std::chrono::steady_clock::time_point> deadline_{};
  std::chrono::steady_clock::time_point hurried_{};  ///< the first time since a response
};

/// For a committed offset, and nothing in its place.
proto::Command offset_request(std::string_view group,
                              std::string_view topic,
                              std::int32_t queue_id);

/// A pull without a filter. @param commit  negative: none
proto::Command pull_request(std::string_view topic,
                            std::uint32_t queue_id,
                            std::int64_t offset,
                            std::int32_t count,
                            std::int64_t commit = -1,
                            std::chrono::milliseconds suspend = {});

}  // namespace tenon::mirror

// Source sends requests to the source cluster. While the mirror's thread waits for one response, it
// handles the others, so copying continues and nothing needs a lock.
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

/// Only the mirror's thread uses this class. A call that waits fails with kCancelled when an order
/// arrives or the tenure ends.
class Source {
 public:
  using Response = Result<proto::Command>;

  /// @param tick  is called at the end of each handle_events().
  /// @throws std::runtime_error if there is no thread for the network
  Source(const Options& options, std::string broker, Inbox& inbox, std::function<void()> tick);
  ~Source();
  Source(const Source&) = delete;
  Source& operator=(const Source&) = delete;

  const Options& options() const noexcept { return options_; }
  const std::string& broker() const noexcept { return broker_; }
  const std::string& master() const noexcept { return master_; }  ///< locate() sets this address.
  /// The result is true if the name servers named a master in their last response.
  bool has_master() const noexcept { return has_master_; }
  /// The master has not responded for this long.
  std::chrono::nanoseconds silence() const noexcept {
    return std::chrono::steady_clock::now() - last_response_;
  }
  const std::string& cluster() const noexcept { return cluster_; }
  const std::set<std::string>& broker_groups() const noexcept { return broker_groups_; }

  /// The call finds the master, by the routes of `topics` if the name server lists no brokers. The
  /// error is kNotFound if the source has no broker group of this broker's name.
  Result<> locate(const std::set<std::string>& topics);
  Result<std::optional<proto::TopicRoute>> route(const std::string& topic);
  /// Topics without a route are left out. `denied`, if given, receives the rejections by topic.
  Result<std::map<std::string, proto::TopicRoute>> routes(
      const std::set<std::string>& topics, std::map<std::string, std::string>* denied = nullptr);
  /// The list covers all broker groups of the source.
  Result<std::vector<std::string>> topic_names();

  /// The request goes to the master. `done` runs on the mirror's thread.
  void send(proto::Command request, std::function<void(Response)> done);
  Response ask(proto::Command request);
  Result<std::vector<proto::Command>> ask_all(std::vector<proto::Command> requests);
  /// The call handles the responses in the inbox, and waits up to `timeout` if there are none.
  Result<> handle_events(std::chrono::milliseconds timeout = {});
  /// While orders are deferred, only a forced order cancels a wait.
  void defer_orders(bool deferred) noexcept { defers_orders_ = deferred; }
  /// While waits are limited, as for a forced order, they fail with kNotReady after a few seconds.
  void limit_waits(bool limited) noexcept;

 private:
  void send_to(const std::string& address,
               proto::Command request,
               std::chrono::milliseconds timeout,
               std::function<void(Response)> done);
  Response ask_name_servers(const proto::Command& request);
  /// The requests go to the master if `name_server` is empty.
  Result<std::vector<proto::Command>> gather(std::vector<proto::Command> requests,
                                             const std::string& name_server);

  const Options& options_;
  const std::string broker_;
  Inbox& inbox_;
  const std::function<void()> tick_;
  std::unique_ptr<net::IoPool> pool_{};
  std::unique_ptr<net::RpcClient> rpc_{};
  std::string master_{};
  std::string cluster_{};
  std::set<std::string> broker_groups_{};
  std::chrono::steady_clock::time_point last_response_ = std::chrono::steady_clock::now();
  std::size_t name_server_ = 0;
  std::string responsive_{};  ///< This name server has responded last.
  bool has_master_ = false;
  bool defers_orders_ = false;
  std::optional<std::chrono::steady_clock::time_point> deadline_{};
  /// Waits were first limited at this time, counting from the master's last response.
  std::chrono::steady_clock::time_point limited_since_{};
};

/// The request asks for a committed offset, and forbids a default in its place.
proto::Command offset_request(std::string_view group,
                              std::string_view topic,
                              std::int32_t queue_id);

/// The pull has no filter. It commits no offset if `commit` is negative.
proto::Command pull_request(std::string_view topic,
                            std::uint32_t queue_id,
                            std::int64_t offset,
                            std::int32_t count,
                            std::int64_t commit = -1,
                            std::chrono::milliseconds suspend = {});

}  // namespace tenon::mirror

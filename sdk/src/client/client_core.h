// The running client behind tenon::Client: connections, timers, routes, members of groups.
#pragma once

#include "client/absences.h"
#include "client/blocking.h"
#include "client/calls.h"
#include "client/events.h"
#include "client/failover.h"
#include "client/identity.h"
#include "client/name_space.h"
#include "client/plugins.h"
#include "client/routes.h"
#include "client/scheduler.h"
#include "client/serial_worker.h"

#include "tenon/base/clock.h"
#include "tenon/net/connection.h"
#include "tenon/net/io_pool.h"
#include "tenon/net/rpc_client.h"
#include "tenon/sdk/client.h"

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::sdk::detail {

class ListenerPool;
class ProducerCore;
class ConsumerCore;
class TransactionCore;
class Tracer;

/// What tests replace.
struct CoreDeps {
  const Clock* clock = nullptr;  ///< null: the machine's
  std::function<std::unique_ptr<net::RpcClient>(net::ConnectionHandler&)> make_rpc{};
  bool threads = true;  ///< false: timers are run by run_due()
  /// Asks ClientOptions::name_server_url; empty: over HTTP.
  std::function<Result<std::string>(const std::string& url)> fetch_name_servers{};
};

/// Thread: any. Destroyed when the last handle is gone, on whatever thread that happens: its own
/// threads are then left to a helper.
class ClientCore final : public net::ConnectionHandler {
 public:
  static Result<std::shared_ptr<ClientCore>> create(ClientOptions options, CoreDeps deps = {});
  ~ClientCore() override;

  const ClientOptions& options() const noexcept { return options_; }
  const std::string& id() const noexcept { return id_; }
  const NameSpace& names() const noexcept { return names_; }
  const Clock& clock() const noexcept { return clock_; }
  std::int64_t now_ms() const noexcept { return clock_.wall_ms(); }
  /// For durations: does not jump when somebody sets the clock. Never 0.
  std::int64_t steady_ms() const noexcept {
    return 1 + static_cast<std::int64_t>(clock_.mono_ns() / 1'000'000);
  }
  Scheduler& timers() noexcept { return timers_; }
  SerialWorker& worker() noexcept { return worker_; }
  Routes& routes() noexcept { return *routes_; }
  Failover& failover() noexcept { return *failover_; }
  Absences& absences() noexcept { return *absences_; }
  Events& events() noexcept { return events_; }
  ListenerPool& awaited_calls() noexcept { return *awaited_calls_; }  ///< see awaited.h
  Calls& calls() noexcept { return *calls_; }
  net::RpcClient& rpc() noexcept { return *rpc_; }
  MessageIds& message_ids() noexcept { return message_ids_; }
  Plugins& plugins() noexcept { return plugins_; }
  Tracer* tracer() noexcept { return tracer_.get(); }  ///< null: nothing is traced
  std::size_t next_lane() noexcept {
    return lanes_.fetch_add(1, std::memory_order_relaxed) % options_.connections_per_broker;
  }
  /// On a thread of this or another client: must not block, must not join.
  static bool on_own_thread() noexcept { return sdk::on_own_thread(); }

  /// @return kConflict if the group is taken
  Result<void> add(const std::shared_ptr<ProducerCore>& producer);
  Result<void> add(const std::shared_ptr<ConsumerCore>& consumer);
  void add(const std::shared_ptr<TransactionCore>& transactions);
  /// A POP consumer is known here only by what heartbeats say of it. @return as add()
  Result<void> add_pop_group(const std::string& group);
  void update_pop_group(proto::ConsumerData member);
  void remove_producer(const std::string& group);  ///< and its transactions
  void remove_consumer(const std::string& group);

  /// To every broker known; slaves only with a consumer. While one is under way, another one
  /// follows it. `done` runs when all have answered one that was built after this call.
  void heartbeat(std::function<void()> done = {});
  void heartbeat_blocking();
  /// Soon, at most once per second: a broker does not know us.
  void heartbeat_soon();
  void refresh_routes();
  /// A request about the queue has failed as it would if its broker had changed the master.
  void doubt_master(const Queue& queue);
  /// Rebalances all consumers on the worker as soon as it is free.
  void wake_rebalance();
  /// Tells every broker that we leave a group; waits for the answers at most api_timeout.
  void unregister(const std::string& producer_group, const std::string& consumer_group);

  /// As Client::statistics().
  Statistics statistics();

  /// Sends what consumers could not send back (spec: client §5.12); made on first use.
  Result<std::shared_ptr<ProducerCore>> inner_producer();

  // ConnectionHandler: a broker knows us by the connection, so a new one brings a heartbeat;
  // requests of servers (spec: client §2.8).
  void on_open(const net::ConnectionPtr&) override { heartbeat_soon(); }
  void on_close(const net::ConnectionPtr&, net::CloseReason) override;
  void on_commands(const net::ConnectionPtr& connection,
                   std::span<const proto::CommandView> commands,
                   const net::BufferRef& keep) override;

 private:
  ClientCore(ClientOptions options, const CoreDeps& deps);
  Result<void> start(const CoreDeps& deps);
  /// The same, with the signature and the fields that every request gets.
  std::unique_ptr<net::RpcClient> signed_and_hooked(std::unique_ptr<net::RpcClient> rpc) const;
  void start_timers();
  Result<void> check_consumer_group(const std::string& group) const;  ///< under mutex_
  Result<std::vector<std::string>> fetch_name_servers();
  void renew_name_servers();
  void on_connection(const std::string& address, const tenon::Result<>& state);
  void probe(const std::string& address);
  bool is_name_server(const std::string& address) const;
  void probe_lost_servers();
  void on_route(const TopicInfoPtr& info);
  void leave_old_masters(const TopicInfo& info);
  proto::HeartbeatData heartbeat_data(bool& has_consumer);
  void send_heartbeat();
  void end_heartbeat();
  void after_heartbeat(std::function<void()> fn);
  std::vector<std::shared_ptr<ProducerCore>> producers();
  std::vector<std::shared_ptr<ConsumerCore>> consumers();
  std::shared_ptr<ConsumerCore> consumer(std::string_view group);
  void rebalance_all();
  void answer_request(const net::ConnectionPtr& connection,
                      const proto::CommandView& request,
                      const net::BufferRef& keep);
  void on_transaction_check(const net::ConnectionPtr& connection,
                            const proto::CommandView& request,
                            const net::BufferRef& keep);
  bool on_reply(const proto::CommandView& request);

  const ClientOptions options_;
  const Clock& clock_;
  const std::string ip_;
  const std::string id_;
  const NameSpace names_;
  const std::string name_server_url_;  ///< empty: the list was given
  std::function<Result<std::string>(const std::string& url)> fetch_;
  CredentialsSource credentials_;  ///< empty: requests are not signed
  MessageIds message_ids_;
  Plugins plugins_;
  Events events_;
  std::shared_ptr<ListenerPool> awaited_calls_;
  std::atomic<bool> counts_sends_{false};
  std::atomic<std::size_t> lanes_{0};
  std::unique_ptr<net::IoPool> pool_;
  std::unique_ptr<net::RpcClient> rpc_;
  std::unique_ptr<Calls> calls_;
  std::unique_ptr<Routes> routes_;
  std::unique_ptr<Failover> failover_;
  std::unique_ptr<Absences> absences_;
  std::mutex mutex_;
  std::map<std::string, std::weak_ptr<ProducerCore>, std::less<>> producers_;
  std::map<std::string, std::weak_ptr<ConsumerCore>, std::less<>> consumers_;
  std::map<std::string, proto::ConsumerData, std::less<>> pop_groups_;
  std::map<std::string, std::weak_ptr<TransactionCore>, std::less<>> transactions_;
  std::map<std::string, std::string> masters_;  ///< the last known of each replicated broker
  std::shared_ptr<ProducerCore> inner_;
  std::unique_ptr<Tracer> tracer_;
  struct Heartbeat {
    bool running = false;
    bool again = false;                             ///< another one was asked for meanwhile
    std::vector<std::function<void()>> ended{};     ///< to be called when the running one has ended
    std::vector<std::function<void()>> followed{};  ///< … when the one after it has
  };
  std::mutex heartbeat_mutex_;
  Heartbeat heartbeat_;  ///< guarded by heartbeat_mutex_
  std::atomic<bool> heartbeat_due_{false};
  std::atomic<std::int64_t> heartbeat_soon_ms_{0};  ///< of the last that heartbeat_soon() has sent
  std::atomic<bool> rebalance_pending_{false};
  std::atomic<bool> rebalance_again_{false};
  Scheduler timers_;
  SerialWorker worker_;
};

}  // namespace tenon::sdk::detail

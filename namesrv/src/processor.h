// Answers the requests of brokers, clients and tools (spec: remoting §8, broker §21).
#pragma once

#include "kv_config.h"
#include "route_table.h"
#include "startup_grace.h"

#include "tenon/namesrv/name_server.h"
#include "tenon/net/connection.h"
#include "tenon/net/peer_log.h"

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <shared_mutex>
#include <span>
#include <string>
#include <string_view>

namespace tenon::namesrv {

/// Thread: the I/O threads; the tables are guarded by one reader/writer lock.
class Processor final : public net::ConnectionHandler {
 public:
  Processor(const NamesrvConfig& config, const Clock& clock);

  Result<> load() { return kv_.load(); }
  Result<> ready() { return grace_.check_over(); }
  /// Drops brokers that have been silent for too long and closes their connections.
  void scan();
  std::size_t broker_count() const;
  Statistics statistics() const;  ///< without the connections
  /// Before the first request. Null: none.
  void set_interceptors(const host::Interceptors* interceptors) noexcept {
    interceptors_ = interceptors;
  }
  void set_findings(std::function<std::vector<Finding>()> source) { findings_ = std::move(source); }
  void set_port(std::uint16_t port) noexcept { port_ = port; }

  void on_commands(const net::ConnectionPtr& connection,
                   std::span<const proto::CommandView> commands,
                   const net::BufferRef& keep) override;
  void on_close(const net::ConnectionPtr& connection, net::CloseReason reason) override;
  void enable_order_messages(bool enable) {
    order_enabled_.store(enable, std::memory_order_relaxed);
  }

 private:
  class Answer;
  using Request = const proto::CommandView&;
  /// A key of RocketMQ that has its equal here, which is read at the start only.
  struct FixedKey {
    std::string_view key;
    std::string_view ours;
    std::int64_t value;
  };

  void handle(const net::ConnectionPtr& connection, Request request, Answer& answer);
  void send_elsewhere(net::Connection& connection) const;
  static void limit_response(net::Connection& connection, Answer& answer);
  void count(Request request, const Answer& answer);
  void report(const net::Connection& connection, Request request, std::string_view problem);
  std::string table_full() const;
  bool handle_broker(const net::ConnectionPtr& connection, Request request, Answer& answer);
  bool handle_query(Request request, Viewpoint from, Answer& answer);
  bool handle_admin(Request request, Answer& answer);

  void register_broker(const net::ConnectionPtr& connection, Request request, Answer& answer);
  void admit(const Registration& r, MasterInfo master, Answer& answer) const;
  void unregister_broker(const net::ConnectionPtr& connection, Request request);
  void query_data_version(Request request, Answer& answer);
  void route(Request request, Viewpoint from, Answer& answer);
  void member_group(Request request, Answer& answer);
  void register_topic(Request request, Answer& answer);
  void put_kv(Request request, Answer& answer);
  void get_kv(Request request, Answer& answer);
  void delete_kv(Request request, Answer& answer);
  void list_kv(Request request, Answer& answer);
  void update_config(Request request, Answer& answer);
  void get_config(Answer& answer);
  std::array<FixedKey, 3> fixed_keys() const;

  const NamesrvConfig config_;
  std::atomic<bool> order_enabled_;
  std::uint16_t port_ = 0;
  const host::Interceptors* interceptors_ = nullptr;
  std::function<std::vector<Finding>()> findings_{};
  KvConfig kv_;
  StartupGrace grace_;
  net::PeerLog peer_log_{60'000};
  std::atomic<std::uint64_t> route_requests_{0}, registrations_{0}, other_requests_{0};
  std::atomic<std::uint64_t> unknown_{0}, rejected_{0}, expired_{0};

  mutable std::shared_mutex mutex_{};
  RouteTable table_;  ///< guarded by mutex_
  std::map<ConnectionId, std::weak_ptr<net::Connection>>
      broker_connections_{};  ///< guarded by mutex_
};

}  // namespace tenon::namesrv

// A name server and brokers as real processes, on the session's directory and on loopback ports.
#pragma once

#include "ports.h"
#include "session.h"

#include "tenon/net/io_pool.h"
#include "tenon/net/rpc_client.h"
#include "tenon/ops/cluster.h"

#include <array>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include <sys/types.h>

namespace tenon::kit {

/// What keeps a promise from being fulfilled; empty if nothing does.
using Problem = std::string;

/// What a broker says of itself.
struct NodeStatus {
  bool responds = false;
  bool master = false;
  std::int64_t epoch = 0;
  std::uint64_t min = 0, end = 0;  ///< of its log
  std::uint16_t replication_port = 0;
  std::string state{};    ///< of a replica, as its plug-in reports it: "in-sync", "diverged" ...
  std::string verdict{};  ///< the same, corrected by the broker's comparison of the logs
};

/// Nodes are numbered from 1. No process outlives the site, or the thread that made it.
/// Thread: the child's main one; call() and client() any.
class Site final : private ops::Transport {
 public:
  static constexpr const char* kBrokerName = "checked";

  /// Why the servers cannot be run; empty if they can.
  static Problem absence();

  /// @param tables  gives a node's TOML tables for the plug-ins
  Site(const Session& session, std::function<std::string(const Ports&, int node)> tables);
  /// After a violation it shows the end of each broker's log.
  ~Site() override;

  /// Returns at once. @param id  0 for a master
  void launch(int node, int id);
  /// Until it has its role.
  NodeStatus await_start(int node);
  void kill(int node);  ///< with SIGKILL
  void erase_store(int node) const;
  bool runs(int node) const { return process(node) != 0; }

  ops::Cluster client(int node);
  ops::Result<proto::Command> call(int node, ops::Request request);
  NodeStatus status(int node);

  /// Asks until there is no problem. The last one is a violation, and so is a server that ends.
  void settle(const std::function<Problem()>& look);

  const Session& session;
  const Ports ports{};

 private:
  ops::Result<proto::Command> call(const ops::Broker& broker, proto::Command request) override;
  ops::Result<std::optional<proto::TopicRoute>> route(const std::string& topic) override;
  ops::Result<> delete_route(const proto::KvTable& fields) override;

  ::pid_t process(int node) const { return processes_.at(static_cast<std::size_t>(node)); }
  std::filesystem::path path_of(int node, std::string_view suffix) const;
  void spawn(int node, const char* program, const std::string& config);
  void require_all_running();

  std::function<std::string(const Ports&, int node)> tables_;
  std::unique_ptr<net::IoPool> pool_;
  std::unique_ptr<net::RpcClient> rpc_;
  std::array<::pid_t, kNodesMax + 1> processes_{};  ///< first the name server; 0: it does not run
};

/// The TOML table that puts the session's plug-in into a slot.
std::string plugin_table(const Session& session, std::string_view slot, const ConfigNode& options);

}  // namespace tenon::kit

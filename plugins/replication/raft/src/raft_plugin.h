// The plug-in: gives the driver its real environment and threads, and passes the host's calls to
// the driver's thread.
#pragma once

#include "directory.h"
#include "driver.h"
#include "host_broker.h"
#include "options.h"
#include "storage_log.h"
#include "transport.h"
#include "worker_threads.h"

#include "tenon/plugin.hpp"
#include "tenon/plugin/findings.hpp"

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <vector>

namespace tenon::raft {

/// The contracts are those of tenon/abi/replication.h.
class RaftPlugin {
 public:
  static constexpr plugin::About kAbout{
      .id = "tenon.replication.raft",
      .version = TENON_VERSION,
      .name = "Raft replication",
      .vendor = "Tenon",
      .doc = "Automatic failover; a send is acknowledged when a majority has it on disk",
      .flags = TENON_PLUGIN_OWNS_STATE | TENON_PLUGIN_STARTS_THREADS};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("node",
                  TENON_TYPE_INT,
                  nullptr,
                  "Id of this node, 1 to 65535; never used again. Required, or ordinal",
                  TENON_KEY_PER_NODE),
      plugin::key("ordinal",
                  TENON_TYPE_INT,
                  nullptr,
                  "Instead of node: its position in peers, from 0; the id is one more",
                  TENON_KEY_PER_NODE),
      plugin::key("peers",
                  TENON_TYPE_ARRAY,
                  nullptr,
                  "The nodes as ID@HOST:PORT, this one included; required",
                  TENON_KEY_PER_NODE),
      plugin::key(
          "listen",
          TENON_TYPE_STRING,
          nullptr,
          "HOST:PORT for peers; default: the broker's listen_host and this node's port in peers",
          TENON_KEY_PER_NODE),
      plugin::key("auto_init",
                  TENON_TYPE_BOOL,
                  "false",
                  "Form the broker group when all peers are running and empty",
                  TENON_KEY_PER_NODE),
      plugin::key("auto_rejoin",
                  TENON_TYPE_BOOL,
                  "false",
                  "The master adds an empty node of peers, and removes the member that it was"),
      plugin::key("heartbeat", TENON_TYPE_DURATION, "50ms", "Interval of the master's heartbeats"),
      plugin::key("election_timeout",
                  TENON_TYPE_DURATION,
                  "500ms",
                  "An election begins after one to two times this without a master",
                  TENON_KEY_PER_NODE),
      plugin::key("put_timeout", TENON_TYPE_DURATION, "3s", "How long a send waits for a majority"),
      plugin::key("max_uncommitted",
                  TENON_TYPE_BYTES,
                  "64MiB",
                  "Sends are rejected as busy while more than this waits for a majority"),
      replication::PortSecurity::kMutualTlsKey,
      replication::PortSecurity::kAllowUnprotectedKey};
  using Interfaces = plugin::Offers<plugin::Replication, plugin::Findings>;
  static constexpr std::uint32_t kFindingsCaps = TENON_FINDINGS_GUARDS_PORTS;
  static constexpr std::uint32_t kReplicationCaps =
      TENON_REPLICATION_ACKS | TENON_REPLICATION_COMMITS | TENON_REPLICATION_ELECTS |
      TENON_REPLICATION_MEMBERSHIP | TENON_REPLICATION_METADATA | TENON_REPLICATION_KEEPS_STATE;

  explicit RaftPlugin(plugin::Host& host);

  void activate();
  tenon_status quiesce(tenon_token token);
  void deactivate();
  void status(const tenon_sink& out);
  void list_findings(const plugin::FindingSink& out);

  tenon_status bind(const tenon_storage* log, void* log_self, tenon_error* err);
  tenon_status recovered(const tenon_recover_result* result, tenon_error* err);
  tenon_status set_role(const tenon_role* role, tenon_error* err);
  void notify(const tenon_progress* progress);
  tenon_status ready(std::uint64_t end);
  tenon_status peers(tenon_peer* out, std::size_t stride, std::size_t cap, std::size_t* n);
  tenon_status metadata(std::uint32_t kind, tenon_bytes body, tenon_error* err);
  tenon_status describe(tenon_replication_info* out);
  tenon_status propose(tenon_bytes change, tenon_token token);
  tenon_status command(
      tenon_str verb, const tenon_kv* args, std::size_t n, const tenon_sink* out, tenon_error* err);

 private:
  Transport::Handlers handlers();
  void start_thread(const char* name, std::uint64_t role);
  void join_threads();
  /// On the driver's thread: a failure ends the node. False if it has ended.
  bool guarded(const std::function<void()>& call);
  /// On the driver's thread: one input, after which the driver will run.
  void feed(const std::function<void()>& input);
  /// Thread: any.
  void post(std::function<void()> input);
  void wake();
  void submit(Command command);
  void refresh_view();
  std::shared_ptr<const View> view();

  plugin::Host& host_;
  Options options_;
  replication::AccessControl access_control_;  ///< from activate() on
  std::optional<Directory> files_;
  std::optional<StorageLog> log_;
  std::optional<HostBroker> broker_;
  std::unique_ptr<Transport> transport_;
  WorkerThreads workers_;
  std::optional<Driver> driver_;
  std::vector<std::uint64_t> threads_;
  std::atomic<bool> active_ = false, woken_ = false;
  bool ended_ = false;
  bool port_is_open_ = false;
  std::set<std::string> logged_waits_;  ///< contact with a peer may come and go many times
  std::atomic<bool> lacks_room_ = false;
  std::mutex view_mutex_;
  std::shared_ptr<const View> view_ = std::make_shared<View>();
  std::int64_t* term_gauge_ = nullptr;
  std::int64_t* has_leader_gauge_ = nullptr;
};

}  // namespace tenon::raft

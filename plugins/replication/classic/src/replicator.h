// Replication as RocketMQ does it: tenon.replication/1 for both plug-ins, which differ
// only in whether the host lets a send wait for the replicas.
#pragma once

#include "local_log.h"
#include "master.h"
#include "options.h"
#include "peer.h"
#include "replica.h"

#include "tenon/plugin.hpp"
#include "tenon/plugin/findings.hpp"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <vector>

namespace tenon::classic {

class Replicator {
 public:
  using Interfaces = plugin::Offers<plugin::Replication, plugin::Findings>;
  static constexpr std::uint32_t kFindingsCaps = TENON_FINDINGS_GUARDS_PORTS;
  static constexpr const auto& kKeys = Options::kKeys;

  explicit Replicator(plugin::Host& host);

  void activate();
  void deactivate();
  void status(const tenon_sink& out) const;
  void list_findings(const plugin::FindingSink& out) const;

  tenon_status bind(const tenon_storage* log, void* log_self, tenon_error* err);
  tenon_status recovered(const tenon_recover_result* result, tenon_error* err);
  tenon_status set_role(const tenon_role* role, tenon_error* err);
  void notify(const tenon_progress* progress) noexcept;
  tenon_status ready(std::uint64_t end) const noexcept;
  tenon_status peers(tenon_peer* out, std::size_t stride, std::size_t cap, std::size_t* n) const;
  tenon_status describe(tenon_replication_info* out) const noexcept;
  /// The broker's own "capabilities", and "truncate", perhaps with the offset of a difference; its results are offset, bytes and file.
  tenon_status command(
      tenon_str verb, const tenon_kv* args, std::size_t n, const tenon_sink* out, tenon_error* err);

 private:
  std::vector<Peer> list_peers() const;

  const plugin::Host& host_;
  const Options options_;
  replication::MutualTls tls_;                 ///< from activate() on
  replication::AccessControl access_control_;  ///< the same
  LocalLog log_;
  Master master_;
  Replica replica_;
  std::uint16_t port_ = 0;
  bool port_is_open_ = false;
  std::mutex change_mutex_;             ///< one change of role, or one command, at a time
  std::atomic<std::uint32_t> role_{0};  ///< TENON_ROLE_...; 0 until the host has said
};

}  // namespace tenon::classic

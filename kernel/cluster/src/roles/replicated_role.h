// A broker's place in its group: the parts that decide and report it, and the thread that steps them.
#pragma once

#include "roles/election.h"
#include "roles/failover.h"
#include "roles/group_guard.h"
#include "roles/mastership.h"
#include "roles/replicated_status.h"
#include "roles/account_sharing.h"

#include <string>
#include <string_view>
#include <thread>

namespace tenon::broker {

/// Life cycle: bind() → the log recovers → start() → hand_over() → stop(). The other functions: any
/// thread that may block, unless they say more.
class Role {
 public:
  Role(MetadataDeps deps, Metadata& metadata)
      : node_(deps, metadata) {}
  ~Role() { stop(); }
  Role(const Role&) = delete;
  Role& operator=(const Role&) = delete;

  Result<> bind(host::PluginRegistry& registry, const PluginSlot& slot) {
    return node_.bind(registry, slot);
  }
  /// Without replication: before the ports open.
  Result<> start_alone();
  /// With the ports open; registers. @param address  of this broker
  Result<> start(Registrar& registrar, PeerClient& rpc, std::string address);
  /// A leader passes the leadership on, and this node is not elected again.
  void resign();
  /// Resigns; the role does not change any more afterwards.
  void hand_over();
  void stop();  ///< idempotent

  bool replicated() const noexcept { return node_.replicated(); }
  /// Of a replica; empty if unknown. Thread: any
  std::string master_address() const { return node_.master_address(); }
  Failover& failover() noexcept { return failover_; }
  AccountSharing& accounts() noexcept { return accounts_; }
  GroupGuard& guard() noexcept { return guard_; }
  const RoleStatus& status() const noexcept { return status_; }

  Result<proto::KvTable> command(std::string_view verb, const proto::KvTable& args);
  /// On a master: returns when tables and resets of offsets, as they are now, are committed, or else
  /// on this disk and with synchronous replication on the slaves that follow.
  Result<> await_tables(Tenure tenure);
  /// Of a replica: whether an offset that it lacks is one that the group lacks, as far as it can
  /// tell. Thread: any
  bool knows_offsets() const;
  bool is_outsider() const { return node_.current().outsider; }  ///< Thread: any
  bool follows_java() const;                                     ///< Thread: any

 private:
  void run();

  Mastership node_;
  Election election_{node_};
  Failover failover_{node_};
  GroupGuard guard_{node_};
  AccountSharing accounts_{node_, election_, guard_};
  RoleStatus status_{node_, guard_, failover_};
  bool resigned_ = false;  ///< of the thread that stops the broker
  std::thread thread_{};
};

}  // namespace tenon::broker

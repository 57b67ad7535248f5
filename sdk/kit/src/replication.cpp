// tenon.replication/1: one node without peers, on the bundled file store.
#include "ports.h"
#include "store_client.h"
#include "subject.h"

#include "tenon/abi/findings.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <atomic>
#include <string>
#include <vector>

namespace tenon::kit {
namespace {

using ReplicationTable = host::Interface<tenon_replication>;

/// A broker whose port is followed by a free one, where replicas connect by convention.
class LoneBroker final : public UnheardReplication {
 public:
  void progress(const tenon_progress& p) noexcept override {
    const std::scoped_lock lock(mutex_);
    highest_ = std::max({highest_,
                         (p.changed & TENON_CHANGED_REPLICATED) != 0 ? p.replicated : 0,
                         (p.changed & TENON_CHANGED_COMMITTED) != 0 ? p.committed : 0});
  }
  void fault(tenon_status why, std::string_view what) noexcept override { store.fault(why, what); }
  tenon_node_info broker() noexcept override {
    auto info = sized<tenon_node_info>();
    info.port = port_;
    info.flags = flags;
    info.cluster = host::abi_str("DefaultCluster");
    info.name = host::abi_str("broker-a");
    info.listen_host = host::abi_str("127.0.0.1");
    info.address = host::abi_str(address_);
    return info;
  }
  std::uint64_t highest_watermark() const {
    const std::scoped_lock lock(mutex_);
    return highest_;
  }

  StoreEvents store{};
  std::uint32_t flags = 0;  ///< TENON_NODE_...

 private:
  const Ports ports_{};
  const std::uint32_t port_ = ports_.clients(1);
  const std::string address_ = fmt::format("127.0.0.1:{}", port_);
  mutable std::mutex mutex_{};
  std::uint64_t highest_ = 0;
};

void require_promised_functions(const ReplicationTable& r) {
  const auto has = [&](std::uint32_t capability) { return (r->caps & capability) != 0; };
  require(!has(TENON_REPLICATION_METADATA) || (r->propose != nullptr && r->metadata != nullptr),
          "METADATA promises propose and metadata");
  require(!has(TENON_REPLICATION_OWNS_APPEND) || r->submit != nullptr,
          "OWNS_APPEND promises submit");
  require(!has(TENON_REPLICATION_WAITS) || has(TENON_REPLICATION_ACKS),
          "with WAITS but without ACKS every put would time out");
}

tenon_status assign_role(const Session& session,
                         const ReplicationTable& r,
                         std::uint32_t role,
                         std::uint64_t epoch) {
  const host::ControlScope control;
  auto wanted = sized<tenon_role>();
  wanted.role = role;
  wanted.epoch = epoch;
  wanted.self_id = host::abi_str("1");
  return session.attempt("set_role",
                         [&](tenon_error* err) { return r->set_role(r.self, &wanted, err); });
}

void check_assigned_roles(const Session& session,
                          const ReplicationTable& r,
                          const StoreClient& store) {
  session.rule("becomes master, once");
  require(assign_role(session, r, TENON_ROLE_MASTER, 1) >= 0, "set_role refused to become master");
  session.expect(
      "set_role", TENON_UNCHANGED, [&] { return assign_role(session, r, TENON_ROLE_MASTER, 1); });

  session.rule("as master, hears of appends and says whether replicas are there");
  std::vector<Appended> log;
  store.append(10, log);
  auto progress = sized<tenon_progress>();
  progress.changed = TENON_CHANGED_END;
  progress.end = store.bounds().end;
  session.concurrently("notify or ready", TENON_AT_APPEND, [&] {
    r->notify(r.self, &progress);
    const tenon_status status = r->ready(r.self, progress.end);
    require(status == TENON_OK || status == TENON_NOT_READY,
            "ready returned {} on a master",
            status_text(status));
  });

  session.rule("becomes a replica, and keeps the log while it has no master");
  require(assign_role(session, r, TENON_ROLE_REPLICA, 2) >= 0,
          "set_role refused to become a replica");
  session.expect("ready", TENON_NOT_LEADER, [&] { return r->ready(r.self, progress.end); });
  require(store.bounds().end == progress.end,
          "the end of the log moved from {} to {}",
          progress.end,
          store.bounds().end);
}

void check_operator_calls(const Session& session, const ReplicationTable& r) {
  session.rule("lists its peers, and rejects a command that it does not know");
  for (const std::size_t cap : {std::size_t{0}, std::size_t{16}}) {
    const StridedArray<tenon_peer> peers(cap);
    for (std::size_t i = 0; i < cap; ++i) {
      peers[i].size = sizeof(tenon_peer);
    }
    std::size_t n = SIZE_MAX;
    session.calling("peers");
    const tenon_status status = r->peers(r.self, peers.first(), peers.kStride, cap, &n);
    require(status == TENON_SMALL_BUFFER || (status >= 0 && n <= cap),
            "peers returned {} and {} peers with room for {}",
            status_text(status),
            n,
            cap);
    peers.require_gaps_untouched("peers");
  }
  if (r->describe != nullptr) {
    auto info = sized<tenon_replication_info>();
    session.expect("describe", TENON_OK, [&] { return r->describe(r.self, &info); });
  }
  if (r->command != nullptr) {
    Collector out;
    session.expect("command", TENON_UNSUPPORTED, [&] {
      return r->command(r.self, host::abi_str("unheard-of"), nullptr, 0, &out.sink, nullptr);
    });
  }
}

void bind_and_recover(const Session& session,
                      const ReplicationTable& r,
                      host::Instance& storage,
                      const StoreClient& store) {
  const host::ControlScope control;
  session.succeed("bind", [&](tenon_error* err) {
    return r->bind(r.self, &store.table.table, store.table.self, err);
  });
  const tenon_recover_result recovered = store.recover();
  must(storage.activate());
  session.succeed("recovered",
                  [&](tenon_error* err) { return r->recovered(r.self, &recovered, err); });
}

}  // namespace

void check_replication(const Session& session) {
  session.rule("starts on a storage, with every required function");
  // Static, because a plug-in that is left running after a violation still uses them.
  static LoneBroker broker;
  static auto opened = open_store(session, broker.store);
  if (opened.has_error()) {
    session.skip(opened.error().detail);
    return;
  }
  host::Instance& storage = *opened.value();
  static const StoreClient store(session,
                                 must(storage.interface<tenon_storage>(TENON_STORAGE_IID)));
  host::InstanceOptions how;
  how.replication_events = &broker;
  Subject subject(session, how);
  const ReplicationTable r = subject.interface<tenon_replication>(TENON_REPLICATION_IID);
  require_promised_functions(r);
  bind_and_recover(session, r, storage, store);
  subject.activate();
  check_operator_calls(session, r);

  if ((r->caps & TENON_REPLICATION_ELECTS) != 0) {
    session.rule("accepts no role that it has not announced");
    session.expect("set_role", TENON_UNSUPPORTED, [&] {
      return assign_role(session, r, TENON_ROLE_MASTER, 1'000'000);
    });
  } else {
    check_assigned_roles(session, r, store);
  }
  session.rule("publishes no watermark beyond the log");
  const std::uint64_t watermark = broker.highest_watermark();
  require(watermark <= store.bounds().end,
          "it published {} while the log ends at {}",
          watermark,
          store.bounds().end);

  session.rule("stops and leaves nothing running");
  subject.finish();
  broker.store.require_no_fault();
}

void check_replication_port(const Session& session) {
  session.rule("under access control, guards its port or does not start");
  static LoneBroker broker;
  static const auto kStorage = must(open_store(session, broker.store));
  static const StoreClient store(session,
                                 must(kStorage->interface<tenon_storage>(TENON_STORAGE_IID)));
  host::InstanceOptions how;
  how.replication_events = &broker;
  Subject subject(session, how);
  bind_and_recover(
      session, subject.interface<tenon_replication>(TENON_REPLICATION_IID), *kStorage, store);
  broker.flags = TENON_NODE_ACCESS_CONTROL;
  session.calling("activate");
  if (subject.instance().activate().has_error()) {
    return;
  }
  const auto findings = subject.instance().interface<tenon_findings>(TENON_FINDINGS_IID);
  require(findings.has_value() && (findings.value()->caps & TENON_FINDINGS_GUARDS_PORTS) != 0,
          "it started, and anybody may be able to read the log from its port; fail in activate, or "
          "admit only known peers and declare TENON_FINDINGS_GUARDS_PORTS");
  subject.finish();
}

}  // namespace tenon::kit

#include "roles/replicated_role.h"

#include "feature/features.h"
#include "roles/group_survey.h"

#include "tenon/base/worker_pool.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::milliseconds kRoleTick{100};
constexpr std::chrono::milliseconds kSyncNowTimeout{20'000};

}  // namespace

Result<> Role::start_alone() {
  const auto sequence = node_.begin_sequence();
  return node_.open_alone();
}

Result<> Role::start(Registrar& registrar, PeerClient& rpc, std::string address) {
  const auto sequence = node_.begin_sequence();
  guard_.review_needs();
  TENON_TRY(node_.start(registrar, rpc, std::move(address)));
  if (!replicated()) {
    return ok();
  }
  node_.deps().services.capabilities().consult(capability_surveyor(node_));
  if (!node_.elects()) {
    TENON_TRY(failover_.start());
  }
  thread_ = start_thread("role", [this] { run(); });
  return ok();
}

void Role::run() {
  do {
    if (node_.elects()) {
      election_.step();
    } else {
      failover_.step();
    }
    status_.sample_end();
    guard_.step();
  } while (node_.sleep(kRoleTick));
  if (!node_.elects()) {
    failover_.step();  // stores the slaves and the epoch that the last tick has not seen
  }
}

void Role::hand_over() {
  if (thread_.joinable()) {
    resign();
    node_.end_steps();
    thread_.join();
  }
}

void Role::stop() {
  hand_over();
  const auto sequence = node_.begin_sequence();
  node_.stop();
}

void Role::resign() {
  if (thread_.joinable() && !std::exchange(resigned_, true)) {
    node_.replication().hand_over();
  }
}

bool Role::knows_offsets() const {
  const auto is_ahead = [](const PeerState& peer) {
    return peer.is_master() && peer.state == TENON_PEER_CATCHING_UP;
  };
  return node_.metadata().has_offsets() &&
         !(node_.metadata().ordered() && node_.started() &&
           std::ranges::any_of(node_.replication().peers(), is_ahead));
}

bool Role::follows_java() const {
  return node_.following().value_or(Follower::State{}).java_master;
}

Result<> Role::await_tables(Tenure tenure) {
  if (node_.metadata().ordered()) {
    return node_.metadata().proposals().await_offsets(tenure);
  }
  TENON_TRY(node_.deps().offsets.sync());
  node_.metadata().wake_watchers();
  if (replicated() && node_.replication().has(TENON_REPLICATION_WAITS)) {
    failover_.await_polls();
  }
  return ok();
}

Result<proto::KvTable> Role::command(std::string_view verb, const proto::KvTable& args) {
  if (!replicated()) {
    return Error{Errc::kUnsupported,
                 "this broker does not replicate: its configuration has no [replication]"};
  }
  if (!node_.started()) {
    return Error{Errc::kNotReady, "the broker is starting or stopping"};
  }
  if (verb == Metadata::kRepeatState && node_.metadata().ordered()) {
    TENON_TRY(node_.metadata().repeat_state());
    return proto::KvTable{};
  }
  if (verb == GroupGuard::kCapabilitiesVerb) {
    return Error{Errc::kDenied, "only the broker itself tells its capabilities"};
  }
  if (verb != "sync-metadata") {
    guard_.review_needs();
    return node_.replication().command(verb, args);
  }
  if (master_address().empty() || !node_.follower().sync_now(kSyncNowTimeout)) {
    return Error{Errc::kNotReady, "this broker is not a slave that is connected to its master"};
  }
  node_.follower().settle();
  return proto::KvTable{};
}

}  // namespace tenon::broker

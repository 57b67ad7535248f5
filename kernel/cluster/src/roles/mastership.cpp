#include "roles/mastership.h"

#include "feature/features.h"

#include "tenon/base/check.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {

Result<> Mastership::bind(host::PluginRegistry& registry, const PluginSlot& slot) {
  TENON_TRY(replication_, Replication::open(d_, metadata_, registry, slot, [this] { wake(); }));
  comparison_->load();
  replicas_ = std::make_unique<ComparedReplicas>(d_, *replication_, *comparison_);
  replication_->correct_peers([this](std::vector<PeerState>& peers) {
    if (const auto master = std::ranges::find_if(peers, &PeerState::is_master);
        master != peers.end()) {
      comparison_->correct(*master);
    } else {
      replicas_->correct(peers);
    }
  });
  return ok();
}

void Mastership::compare_logs() {
  if (current().master) {
    replicas_->step();
    return;
  }
  const std::vector<PeerState> peers = replication_->reported_peers();
  const auto master = std::ranges::find_if(peers, &PeerState::is_master);
  comparison_->step(master == peers.end() ? 0 : master->state);
}

std::string Mastership::ha_address() const {
  return address_.substr(0, address_.rfind(':') + 1) + std::to_string(replication_->port());
}

RoleChange Mastership::current() const {
  const std::scoped_lock lock(mutex_);
  return current_;
}

void Mastership::set_current(const RoleChange& role) {
  if (!role.master) {
    comparison_->follow(role);
  }
  const std::scoped_lock lock(mutex_);
  current_ = role;
}

std::string Mastership::master_address() const {
  const std::scoped_lock lock(mutex_);
  return current_.master ? std::string() : current_.master_address;
}

void Mastership::announce(std::uint64_t followed_epoch) {
  TENON_CHECK(registrar_ != nullptr, "a role is announced only after start()");
  const RoleChange role = current();
  const std::uint64_t epoch = role.master || elects() ? role.epoch : followed_epoch;
  registrar_->announce({role.master ? 0 : role.replica_id,
                        epoch,
                        replication_->port(),
                        role.replica_id,
                        !role.outsider});
  if (!std::exchange(registering_, true)) {
    registrar_->start();
  }
}

Result<> Mastership::open_as_master(Tenure tenure, std::uint64_t epoch) {
  TENON_CHECK(!serving_, "the features are stopped before they lead again");
  const Error overtaken{Errc::kStale, "the role changed again"};
  TENON_TRY(d_.log.catch_up(tenure));
  if (metadata_.ordered()) {
    TENON_TRY(metadata_.begin_term());
  }
  TENON_TRY(metadata_.accounts().lead(epoch));
  d_.log.set_storage_role(TENON_ROLE_MASTER);
  TENON_TRY(metadata_.ordered() ? ok() : metadata_.apply_records(true));
  if (!metadata_.ordered()) {
    metadata_.later_tables().lead(epoch);
  }
  metadata_.own_offsets();
  if (!d_.log.open_gate(Gate::kBroker, tenure)) {
    return overtaken;
  }
  // A leader may have died between a record and its change.
  TENON_TRY(metadata_.ordered() ? metadata_.apply_records(true) : ok());
  serving_ = true;
  TENON_TRY(d_.features.start());
  if (metadata_.ordered()) {
    metadata_.propose_initial_state();
  }
  comparison_->lead();
  return d_.log.open_gate(Gate::kOpen, tenure) ? ok() : Result<>(overtaken);
}

void Mastership::close_as_master() {
  stop_serving();
  if (metadata_.ordered()) {
    metadata_.end_term();
  } else {
    metadata_.later_tables().follow();
  }
  metadata_.accounts().stop_leading();
  d_.log.set_storage_role(TENON_ROLE_REPLICA);
}

bool Mastership::started() const {
  const std::scoped_lock lock(mutex_);
  return master_poller_ != nullptr;
}

std::optional<MasterPoller::State> Mastership::following() const {
  const std::scoped_lock lock(mutex_);
  return master_poller_ == nullptr ? std::nullopt : std::optional(master_poller_->state());
}

Result<> Mastership::start(Registrar& registrar, PeerClient& rpc, std::string address) {
  TENON_CHECK(replication_ != nullptr && !started(), "a role starts once, after bind()");
  registrar_ = &registrar;
  rpc_ = &rpc;
  address_ = std::move(address);
  auto poller =
      std::make_unique<MasterPoller>(d_, metadata_, rpc, replication_->has_access_control());
  {
    const std::scoped_lock lock(mutex_);
    master_poller_ = std::move(poller);
  }
  comparison_->start(rpc, address_);
  return replication_->activate(rpc, address_);
}

void Mastership::stop_serving() {
  if (std::exchange(serving_, false)) {
    d_.features.stop();
  }
}

void Mastership::stop() {
  comparison_->stop();
  stop_serving();
  if (replication_ != nullptr) {  // else bind() has failed
    replication_->close_gate(0, TENON_CLOSED);
    replication_->deactivate();
    std::unique_ptr<MasterPoller> poller;  // its thread is joined after the lock is released
    const std::scoped_lock lock(mutex_);
    poller.swap(master_poller_);
  }
}

}  // namespace tenon::broker

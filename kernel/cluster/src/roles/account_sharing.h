// AccountSharing brings a change of accounts, made on any broker, to the whole group.
#pragma once

#include "roles/election.h"
#include "roles/group_guard.h"
#include "roles/mastership.h"

#include <string_view>

namespace tenon::broker {

/// Thread: any that may block.
class AccountSharing {
 public:
  static constexpr std::string_view kOfferAccounts = "offer-accounts";

  AccountSharing(Mastership& node, Election& election, const GroupGuard& guard)
      : node_(node),
        d_(node.deps()),
        metadata_(node.metadata()),
        election_(election),
        guard_(guard) {}

  /// Replicates the interceptors' state, and keeps replication from bypassing them. Call it before
  /// the start.
  void connect(const host::Interceptors& interceptors);
  /// Spreads an interceptor's changed state, and returns once a fail-over cannot undo it. An error
  /// says where the change is in force; with kDenied only nodes without access control lack it.
  Result<> changed();
  /// Calls changed() if a state has changed without a request, and logs a failure.
  void watch();
  /// Works like changed() for a change that a replica passes on, with the verb kOfferAccounts.
  Result<> offered(std::string_view offer);

 private:
  Result<> spread(Accounts::Version version);
  Result<> offer_to_master();

  Mastership& node_;
  const RoleDeps& d_;
  Metadata& metadata_;
  Election& election_;
  const GroupGuard& guard_;
};

}  // namespace tenon::broker

// How a change of accounts, made on any broker, gets to the whole group.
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

  /// Replicates their state, and keeps the replication from being a way around them. Before start.
  void connect(const host::Interceptors& interceptors);
  /// An interceptor has changed its state. Returns when a fail-over cannot undo that any more; the
  /// error says where the change is in force; kDenied: everywhere but on nodes without access control.
  Result<> changed();
  /// Does that, and logs an error, if a state has changed in another way than by a request.
  void watch();
  /// As changed(), for a change that a replica passes on, with the verb kOfferAccounts.
  Result<> offered(std::string_view offer);
  /// The address of a broker of the group that has access control but not its codes 3001 to 3010.
  /// Empty if all that are registered and respond have them.
  std::string member_without_users() const;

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

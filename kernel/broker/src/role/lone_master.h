// The role of a broker without replication.
#pragma once

#include "feature/features.h"
#include "role/doubtful_tables.h"
#include "role/role.h"

#include <string>
#include <utility>

namespace tenon::broker {

class LoneMaster final : public Role {
 public:
  explicit LoneMaster(RoleDeps deps)
      : d_(deps) {}

  Result<> before_ports_open() override {
    d_.log.set_storage_role(TENON_ROLE_MASTER);
    TENON_TRY(deletions_.apply_records(true));
    DoubtfulTables{d_.log, d_.topics, d_.groups}.fit_to_log();
    if (d_.offset_check.crashed()) {
      d_.offset_check.expect_lost_tail();
    }
    d_.offset_check.run();
    serving_ = true;
    return d_.features.start();
  }
  Result<> start(Registrar& registrar, PeerClient& /*rpc*/, std::string /*address*/) override {
    status_.use(registrar);
    registrar.announce({});
    registrar.start();
    return ok();
  }
  void stop() override {
    if (std::exchange(serving_, false)) {
      d_.features.stop();
    }
  }

  const RoleStatus& status() const noexcept override { return status_; }
  Deletions& deletions() noexcept override { return deletions_; }
  Result<> await_tables(Tenure /*tenure*/) override { return d_.offsets.sync(); }

 private:
  const RoleDeps d_;
  RoleStatus status_{d_};
  Deletions deletions_{d_};
  bool serving_ = false;
};

}  // namespace tenon::broker

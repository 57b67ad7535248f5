// tenon.feature.transaction: half messages, their outcomes, and check-backs.
#include "txn_requests.h"
#include "txn_send.h"
#include "txn_service.h"

#include "tenon/feature/put.h"
#include "tenon/plugin.hpp"
#include "tenon/plugin/findings.hpp"
#include "tenon/proto/properties.h"

#include <cstdint>
#include <optional>
#include <string_view>

namespace tenon::feature {
namespace {

class TransactionFeature {
 public:
  static constexpr plugin::About kAbout{.id = "tenon.feature.transaction",
                                        .version = TENON_VERSION,
                                        .name = "transactions",
                                        .vendor = "Tenon",
                                        .doc = "transactional messages and their check-backs",
                                        .flags = TENON_PLUGIN_STARTS_THREADS};
  static constexpr std::uint32_t kFeatureCaps = TENON_FEATURE_ROUTES;
  using Interfaces = plugin::Offers<plugin::Feature, plugin::Findings>;

  explicit TransactionFeature(plugin::Host& host)
      : host_(host) {}

  tenon_status attach(const tenon_host_feature* api, tenon_error* /*err*/) {
    Broker& broker = broker_.emplace(host_, api);
    service_.emplace(broker);
    broker.declare_trigger(proto::prop::kTransactionPrepared);
    tenon_claim end{};
    end.code = proto::RequestCode::kEndTransaction;
    end.lane = TENON_LANE_TRANSACTION;
    end.replica_code = proto::ResponseCode::kSlaveNotAvailable;
    end.replica_remark =
        plugin::str("Message store is slave mode, so end transaction is forbidden. ");
    broker.declare_claim(end);
    tenon_claim resume{};
    resume.code = proto::RequestCode::kResumeCheckHalfMessage;
    resume.lane = TENON_LANE_ADMIN;
    resume.replica_code = proto::ResponseCode::kSystemError;
    broker.declare_claim(resume);
    tenon_claim state{};
    state.code = proto::RequestCode::kGetTransactionState;
    state.replica_code = proto::ResponseCode::kServiceNotAvailable;
    broker.declare_claim(state);
    return TENON_OK;
  }

  tenon_status on_send(const tenon_record* send, tenon_verdict* verdict, tenon_error* err) {
    return divert_to_half_topic(*broker_, *send, *verdict, err);
  }

  tenon_status serve(tenon_exchange* exchange, tenon_error* /*err*/) {
    const Request request(*exchange);
    if (request.command.code == proto::RequestCode::kGetTransactionState) {
      return respond(*exchange, transaction_state(*service_, request));
    }
    return respond(*exchange,
                   request.command.code == proto::RequestCode::kEndTransaction
                       ? end_transaction(*service_, request)
                       : resume_check(*service_, request));
  }

  tenon_status lead(std::uint64_t tenure, std::uint64_t /*log_end*/, tenon_error* err) {
    broker_->log().lead(tenure);
    const Result<> loaded = service_->load();
    if (loaded.has_value()) {
      service_->start();
    }
    return status_of(loaded, err);
  }
  void resign() { service_->stop(); }

  tenon_status progress(std::uint32_t event,
                        const tenon_checkpoint* /*checkpoint*/,
                        tenon_error* /*err*/) {
    if (event == TENON_PROGRESS_SETTLED) {
      service_->commit_offsets();
    }
    return TENON_OK;
  }

  void holds(const tenon_queue_sink* out) { service_->holds(*out); }
  void relieve(const tenon_relief* relief) { service_->relieve(*relief); }

  void list_findings(const plugin::FindingSink& out) const {
    if (service_) {
      service_->list_findings(out);
    }
  }

  void metrics(const tenon_metric_sink* out) {
    put_metric(*out,
               TENON_METRIC_COUNTER,
               "tenon_half_dropped_total",
               "Half messages that were dropped because their topic was deleted.",
               static_cast<double>(broker_->dropped().count()));
    const TxnService::Counts counts = service_->counts();
    put_metric(*out,
               TENON_METRIC_GAUGE,
               "rocketmq_half_messages",
               "Pending transactions.",
               static_cast<double>(counts.pending));
    put_metric(*out,
               TENON_METRIC_COUNTER,
               "rocketmq_commit_messages_total",
               "Committed transactions.",
               static_cast<double>(counts.committed));
    put_metric(*out,
               TENON_METRIC_COUNTER,
               "rocketmq_rollback_messages_total",
               "Rolled-back transactions.",
               static_cast<double>(counts.rolled_back));
    put_metric(*out,
               TENON_METRIC_COUNTER,
               "tenon_half_late_commits_total",
               "Commits that were rejected because their transaction had been rolled back.",
               static_cast<double>(counts.late_commits));
    put_metric(*out,
               TENON_METRIC_COUNTER,
               "tenon_half_given_up_total",
               "Transactions that were abandoned because no check-back brought an outcome.",
               static_cast<double>(counts.given_up));
  }

 private:
  plugin::Host& host_;
  std::optional<Broker> broker_{};
  std::optional<TxnService> service_{};
};

}  // namespace
}  // namespace tenon::feature

TENON_PLUGINS(tenon::feature::TransactionFeature);

// tenon.feature.delay: delay levels, and the retries of consumers that are built on them.
#include "delay_report.h"
#include "delay_send.h"
#include "delay_service.h"
#include "letter_carry.h"
#include "send_back.h"
#include "unread_retries.h"

#include "tenon/base/log.h"
#include "tenon/plugin.hpp"
#include "tenon/proto/moving.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"
#include "tenon/record/convert.h"

#include <cstdint>
#include <optional>
#include <utility>

namespace tenon::feature {
namespace {

class DelayFeature {
 public:
  static constexpr plugin::About kAbout{.id = "tenon.feature.delay",
                                        .version = TENON_VERSION,
                                        .name = "delay levels",
                                        .vendor = "Tenon",
                                        .doc = "delay levels, consumer retries and dead letters",
                                        .flags = TENON_PLUGIN_STARTS_THREADS};
  static constexpr std::uint32_t kFeatureCaps = TENON_FEATURE_ROUTES;
  using Interfaces = plugin::Offers<plugin::Feature>;

  explicit DelayFeature(plugin::Host& host)
      : host_(host) {}

  tenon_status attach(const tenon_host_feature* api, tenon_error* err) {
    Broker& broker = broker_.emplace(host_, api);
    auto levels = DelayLevels::parse(broker.text("send.message_delay_level"));
    if (levels.has_error()) {
      return status_of(levels.error(), err);
    }
    levels_ = std::move(levels).value();
    service_.emplace(broker, levels_);
    broker.declare_trigger(proto::prop::kDelay);
    broker.declare_watch(proto::kScheduleTopic);
    tenon_claim retry{};
    retry.code = proto::RequestCode::kConsumerSendMsgBack;
    retry.flags = TENON_CLAIM_PARKS;
    retry.replica_code = proto::ResponseCode::kServiceNotAvailable;
    broker.declare_claim(retry);
    tenon_claim offsets{};
    offsets.code = proto::RequestCode::kGetAllDelayOffset;
    offsets.lane = TENON_LANE_ADMIN;
    offsets.flags = TENON_CLAIM_MIRROR;
    broker.declare_claim(offsets);
    tenon_claim list{};
    list.code = proto::RequestCode::kListDelayed;
    broker.declare_claim(list);
    tenon_claim withdrawal{};
    withdrawal.code = proto::MoveCode::kWithdrawDelayed;
    withdrawal.replica_code = proto::ResponseCode::kServiceNotAvailable;
    broker.declare_claim(withdrawal);
    return TENON_OK;
  }

  void activate() {
    if (const auto loaded = service_ ? service_->load() : ok(); loaded.has_error()) {
      log_warn("broker",
               "the positions of delayed messages are taken from the log reason=\"{}\"",
               loaded.error().detail);
    }
  }

  tenon_status on_send(const tenon_record* send, tenon_verdict* verdict, tenon_error* err) {
    return divert_to_level(*broker_, levels_, *send, *verdict, err);
  }
  void arrived(const tenon_arrival* /*arrival*/) { service_->arrived(); }

  tenon_status serve(tenon_exchange* exchange, tenon_error* /*err*/) {
    if (exchange->request->code == proto::RequestCode::kListDelayed) {
      return respond(*exchange,
                     list_delayed(*broker_, levels_, service_->offsets(), Request(*exchange)));
    }
    if (exchange->request->code == proto::MoveCode::kWithdrawDelayed) {
      const Request request(*exchange);
      Withdrawal withdrawal(*broker_, request);
      const auto rejected = withdrawal.begin();
      return respond(*exchange, rejected ? *rejected : service_->withdraw(withdrawal));
    }
    if (exchange->request->code == proto::RequestCode::kGetAllDelayOffset) {
      return respond(*exchange, {.body = service_->offsets_json()});
    }
    return respond(*exchange, send_back(*broker_, levels_, Request(*exchange)));
  }
  tenon_status mirror(std::int32_t /*code*/, tenon_bytes body, tenon_error* err) {
    return status_of(service_->adopt_offsets(record::text_of(body)), err);
  }

  tenon_status lead(std::uint64_t tenure, std::uint64_t log_end, tenon_error* /*err*/) {
    broker_->log().lead(tenure);
    restore_copy_counts(*broker_);
    service_->start(log_end);
    return TENON_OK;
  }
  void resign() { service_->stop(); }

  tenon_status progress(std::uint32_t event, const tenon_checkpoint* checkpoint, tenon_error* err) {
    if (event == TENON_PROGRESS_ADOPTED) {
      service_->adopted();
    }
    if (event != TENON_PROGRESS_SAVED) {
      return TENON_OK;
    }
    return status_of(checkpoint != nullptr ? service_->persist(record::from_abi(*checkpoint))
                                           : service_->persist(),
                     err);
  }

  void holds(const tenon_queue_sink* out) {
    service_->holds(*out);
    unread_.hold(*broker_, *out);
  }
  void relieve(const tenon_relief* relief) {
    service_->relieve(relief->below);
    letters_.relieve(*broker_, *relief);
  }

  void metrics(const tenon_metric_sink* out) {
    put_metric(*out,
               TENON_METRIC_COUNTER,
               "tenon_delayed_dropped_total",
               "Delayed messages and retries that were dropped because their topic was deleted.",
               static_cast<double>(broker_->dropped().count()));
    put_metric(*out,
               TENON_METRIC_GAUGE,
               "tenon_delayed_messages",
               "Pending messages with a delay level, retries included.",
               static_cast<double>(service_->pending()));
    if (const auto retries = retries_.count(*broker_, levels_, service_->offsets())) {
      put_metric(*out,
                 TENON_METRIC_GAUGE,
                 "tenon_delayed_retries",
                 "The retries among the pending messages with a delay level.",
                 static_cast<double>(*retries));
    }
  }
  void status(const tenon_sink& out) {
    for (const auto& [key, value] : service_ ? service_->status() : proto::KvTable{}) {
      put_pair(out, key, value);
    }
  }

 private:
  plugin::Host& host_;
  std::optional<Broker> broker_{};
  DelayLevels levels_{};
  std::optional<DelayService> service_{};
  RetryCounter retries_{};
  UnreadRetries unread_{};
  LetterCarrier letters_{};
};

}  // namespace
}  // namespace tenon::feature

TENON_PLUGINS(tenon::feature::DelayFeature);

// tenon.feature/1, in a real broker on the loopback interface.
#include "feature_spy.h"
#include "store_client.h"

#include "tenon/broker/broker.h"
#include "tenon/host/thread_tag.h"
#include "tenon/net/io_pool.h"
#include "tenon/net/rpc_client.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/message.h"

#include <boost/algorithm/string/replace.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace tenon::kit {
namespace {

/// A master with the feature as its only one, and a client of it.
class FeatureBroker {
 public:
  explicit FeatureBroker(const Session& session)
      : spy(session),
        session_(session) {
    broker::BrokerConfig config;
    config.listen_host = config.broker_ip1 = "127.0.0.1";
    config.port = 0;
    config.fast_port = false;
    config.fast_failure = false;
    config.message_max_bytes = 256 << 10;  // the segments are small
    config.store_root = session.scratch;
    config.io_threads = config.worker_threads = 2;
    config.auto_create_topic = config.recall_message = true;
    broker::PluginSlots slots;
    slots.storage.options = &small_store_options();
    (spy.wraps() ? slots.storage_wrappers : slots.features).push_back({FeatureSpy::kId});
    slots.without = {"tenon.feature.transaction",
                     "tenon.feature.delay",
                     "tenon.feature.timer",
                     "tenon.feature.pop",
                     "tenon.feature.reports"};
    auto started = broker::Broker::start(config, *session.registry, slots);
    spy.require_no_violation();
    require(started.has_value(),
            "{}",
            started ? ""
                    : boost::replace_all_copy(
                          started.error().detail, FeatureSpy::kId, session.plugin.id));
    broker_ = std::move(started).value();
  }
  FeatureBroker(const FeatureBroker&) = delete;
  FeatureBroker& operator=(const FeatureBroker&) = delete;

  /// Any response will do. Thread: any.
  void call(proto::Command request) const {
    const std::int32_t code = request.code;
    const auto response = client_->call_blocking(
        broker_->advertised_address(), std::move(request), 2 * session_.options.timeout);
    spy.require_no_violation();
    require(response.has_value(),
            "the request {} got no response: {}",
            code,
            response ? "" : response.error().detail);
  }

  void send(const std::string& trigger, const std::string& value, bool batch = false) const {
    proto::Command request;
    request.code =
        batch ? proto::RequestCode::kSendBatchMessage : proto::RequestCode::kSendMessageV2;
    request.set("a", "Shop").set("b", "Orders").set("c", "TBW102").set("d", 2).set("e", 0);
    request.set("f", 0).set("g", system_clock().wall_ms()).set("h", 0).set("j", 0);
    request.set(
        "i",
        fmt::format(
            "TAGS\1TagA\2PGROUP\1Shop\2{}\1{}", trigger == "*" ? "UNIQ_KEY" : trigger, value));
    request.set("m", batch ? "true" : "false");
    request.body = batch ? "" : "order";
    for (int i = 0; batch && i < 3; ++i) {
      proto::append_batch_entry(request.body, 0, "order", "");
    }
    call(std::move(request));
  }

  void stop() {
    session_.calling("the stop of the broker");
    client_->stop();
    broker_.reset();
    spy.require_no_violation();
  }

  FeatureSpy spy;

 private:
  const Session& session_;
  std::unique_ptr<broker::Broker> broker_{};
  std::unique_ptr<net::IoPool> pool_ = must(net::IoPool::start({}));
  std::unique_ptr<net::RpcClient> client_ = net::RpcClient::create(*pool_, {});
};

void check_declarations(const FeatureSpy& spy) {
  const host::Interface<tenon_feature>& f = spy.feature();
  const bool hooks_sends = f->on_send != nullptr || f->admit != nullptr || f->appended != nullptr;
  const bool triggered = !spy.triggers.empty() || spy.triggered_by_attribute;
  require(!hooks_sends || triggered, "no send reaches it: it declared no trigger");
  require(hooks_sends || !triggered,
          "it declared a trigger, but has none of on_send, admit and appended");
  require(f->serve == nullptr || !spy.claims.empty(),
          "no request reaches serve: it claimed no code");
}

void check_sends(const Session& session, const FeatureBroker& broker) {
  session.rule("decides sends with usual, odd and repeated values of its triggers");
  broker.send("unheard-of", "1");
  for (const std::string& trigger : broker.spy.triggers) {
    for (const std::string& value : {std::string("1"),
                                     std::string("9"),
                                     std::string("true"),
                                     std::string("0"),
                                     std::string("-1"),
                                     std::string("\377x"),
                                     std::string(30, '9'),
                                     std::string(30'000, 'x')}) {
      for (const bool batch : {false, false, true, true}) {
        broker.send(trigger, value, batch);
      }
    }
  }
}

void check_requests(const Session& session, const FeatureBroker& broker) {
  session.rule("answers its requests with missing, odd and huge fields");
  for (const std::int32_t code : broker.spy.claims) {
    for (const std::string& value : {std::string(),
                                     std::string("0"),
                                     std::string("-1"),
                                     std::string("Orders"),
                                     std::string(30'000, '9')}) {
      proto::Command request;
      request.code = code;
      request.body = value;
      for (const char* field : {"topic", "group", "queueId", "offset"}) {
        if (!value.empty()) {
          request.set(field, value);
        }
      }
      broker.call(std::move(request));
    }
  }
}

void check_metrics(const Session& session, const host::Interface<tenon_feature>& feature) {
  session.rule("its metrics have names");
  bool named = true;
  const tenon_metric_sink sink{
      sizeof sink, 0, &named, [](void* ctx, const tenon_metric* m) noexcept {
        *static_cast<bool*>(ctx) &= m->name.len > 0;
      }};
  const host::ThreadTag worker(TENON_AT_WORKER);
  session.calling("metrics");
  feature->metrics(feature.self, &sink);
  require(named, "metrics put a series without a name");
}

}  // namespace

void check_feature(const Session& session) {
  session.rule("attaches to a broker and leads on an empty log");
  must(session.registry->add_static(FeatureSpy::entry()));
  // After a violation it is left as it is: a broken feature may not survive its end.
  static auto& broker = *new std::optional<FeatureBroker>;
  const FeatureBroker& first = broker.emplace(session);
  check_declarations(first.spy);
  check_sends(session, first);
  check_requests(session, first);

  session.rule("takes sends and requests from several threads at once");
  session.concurrently("a hook", 0, [&] {
    for (const std::string& trigger : first.spy.triggers) {
      first.send(trigger, "9");
    }
    for (const std::int32_t code : first.spy.claims) {
      first.call({.code = code});
    }
  });
  if (first.spy.feature()->metrics != nullptr) {
    check_metrics(session, first.spy.feature());
  }

  session.rule("resigns, stops and leaves nothing running");
  broker->stop();
  broker.reset();
  await_end_of_threads(session);

  session.rule("another instance leads on the log that it has left");
  FeatureBroker& second = broker.emplace(session);
  for (const std::string& trigger : second.spy.triggers) {
    second.send(trigger, "1");
  }
  second.stop();
}

}  // namespace tenon::kit

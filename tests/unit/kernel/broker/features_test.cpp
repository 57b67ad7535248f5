// tenon.feature/1 as a feature of somebody else finds it, beside the default ones.
#include "probe_feature.h"
#include "txn_harness.h"

#include "tenon/proto/properties.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

extern "C" const tenon_entry tenon_entry_store_file;
extern "C" const tenon_entry tenon_entry_feature_transaction;

namespace tenon::broker::test::seam {
namespace {

using plugin::str;
using Code = proto::ResponseCode;

/// It knows nothing of appends at an offset.
struct OldWrapper {
  static constexpr plugin::About kAbout{.id = "test.old", .version = "1.0.0"};
  using Interfaces = plugin::Offers<plugin::StorageWrapper>;
  explicit OldWrapper(plugin::Host& /*host*/) {}
  tenon_status bind(const tenon_storage* to, void* to_self, tenon_error* /*err*/) {
    inner = to;
    self = to_self;
    return TENON_OK;
  }
  tenon_status append(const tenon_record* records,
                      std::size_t stride,
                      std::size_t n,
                      tenon_append_result* out,
                      std::size_t out_stride,
                      tenon_error* err) const {
    return inner->append(self, records, stride, n, out, out_stride, err);
  }
  const tenon_storage* inner = nullptr;
  void* self = nullptr;
};

struct Doorman {
  static constexpr plugin::About kAbout{.id = "test.doorman", .version = "1.0.0"};
  using Interfaces = plugin::Offers<plugin::Interceptor>;
  explicit Doorman(plugin::Host& /*host*/) {}
  tenon_status before(const tenon_request* /*request*/, std::int32_t* /*code*/, tenon_error* err) {
    return tenon_fail(err, TENON_DENIED, "nobody comes in");
  }
};

/// Only default features come behind the transactions, so this one takes the timer's id.
struct FailingTimer {
  static constexpr plugin::About kAbout{.id = "tenon.feature.timer", .version = "1.0.0"};
  using Interfaces = plugin::Offers<plugin::Feature>;
  explicit FailingTimer(plugin::Host& /*host*/) {}
  tenon_status attach(const tenon_host_feature* broker, tenon_error* /*err*/) {
    broker->declare_trigger(broker->ctx, str("TIMER_DELAY_SEC"));
    broker->declare_topic(broker->ctx, str("Held"), 1);
    return TENON_OK;
  }
  tenon_status on_send(const tenon_record* /*record*/,
                       tenon_verdict* verdict,
                       tenon_error* /*err*/) {
    verdict->topic = str("Held");
    verdict->queue_id = 0;
    return ++calls == 2 ? TENON_NOMEM : TENON_OK;
  }
  std::atomic<int> calls{0};
};

struct Probed {
  Result<> start(bool with_probe = true) {
    broker.reset();
    PluginSlots slots;
    slots.storage.options = &options;
    if (with_probe) {
      slots.features.push_back({id});
    }
    if (with_strangers) {
      static constexpr tenon_entry kEntry = plugin::detail::Module<OldWrapper, Doorman>::entry();
      TENON_TRY(registry->add_static(&kEntry));
      slots.storage_wrappers.push_back({"test.old"});
      slots.interceptors.push_back({"test.doorman"});
    }
    TENON_TRY(broker, Broker::start(test_config(folder.path()), *registry, slots, {&clock}));
    return ok();
  }
  std::string refusal() {
    const auto started = start();
    return started.has_error() ? started.error().detail : "";
  }

  bool with_strangers = false;
  Probe probe{};
  TempFolder folder{};
  ManualClock clock{};
  ConfigNode options = small_store_options();
  std::unique_ptr<host::PluginRegistry> registry = test_registry();
  std::string id = add_plugin(*registry, kProbeEntry);
  std::unique_ptr<Broker> broker{};
};

void put(const tenon_sink& sink, std::string_view key, std::string_view value) {
  const tenon_kv pair{str(key), str(value)};
  sink.put(sink.ctx, &pair, 1);
}

std::string value_of(const tenon_record& record, std::string_view name) {
  tenon_str value{};
  tenon_prop_find(record.properties, str(name), &value);
  return std::string(plugin::text(value));
}

proto::Command batch_of_two(const std::string& properties, std::int32_t queue_id = 0) {
  const std::string empty_entry = std::string("\0\0\0\x16", 4) + std::string(18, '\0');
  auto command = send_command(
      {.queue_id = queue_id, .body = empty_entry + empty_entry, .properties = properties});
  command.code = proto::RequestCode::kSendBatchMessage;
  command.set("m", "true");
  return command;
}

void claim(const tenon_host_feature& broker, std::int32_t code) {
  tenon_claim wanted{};
  wanted.size = sizeof wanted;
  wanted.code = code;
  broker.declare_claim(broker.ctx, &wanted);
}

}  // namespace

TEST_SUITE("broker/features") {
  TEST_CASE_FIXTURE(Probed, "a feature edits, diverts or rejects the sends with its trigger") {
    probe.attach = [](const tenon_host_feature& b) {
      b.declare_trigger(b.ctx, str("do"));
      b.declare_topic(b.ctx, str("Held"), 1);
    };
    probe.on_send = [](const tenon_record& record, tenon_verdict& verdict, tenon_error* err) {
      const std::string what = value_of(record, "do");
      put(*verdict.edits, "do", "");
      put(*verdict.edits, "TAGS", what == "forge" ? "a\x02REAL_TOPIC\x01X" : "edited");
      if (what == "delay") {
        put(*verdict.edits, "DELAY", "2");
      } else if (what == "divert" || what == "lose") {
        verdict.topic = str(what == "divert" ? "Held" : "Nowhere");
        verdict.queue_id = 0;
      } else if (what == "count") {
        return tenon_fail(err, TENON_DENIED, std::to_string(record.count).c_str());
      } else if (what == "reject") {
        verdict.response_code = Code::kNoPermission;
        return tenon_fail(err, TENON_DENIED, "not today");
      }
      return tenon_status{TENON_OK};
    };
    REQUIRE(start().has_value());
    Client c(broker->port());
    const auto send = [&](const char* what) {
      return c.call(send_command({.queue_id = 1, .properties = property("do", what)}));
    };
    SUBCASE("edits are stored and indexed") {
      CHECK(send("edit").code == 0);
      const auto pulled = c.call(pull_command({.queue_id = 1, .subscription = "edited"}));
      REQUIRE(messages_of(pulled).size() == 1);
      CHECK(property_of(messages_of(pulled)[0], "do").empty());
    }
    SUBCASE("a batch counts its messages") {
      CHECK(send("count").remark == "1");
      CHECK(c.call(batch_of_two(property("do", "count"))).remark == "2");
    }
    SUBCASE("later features see them") {
      CHECK(send("delay").code == 0);
      CHECK(max_offset(c, "SCHEDULE_TOPIC_XXXX", 1) == 1);
      CHECK(max_offset(c, "T", 1) == 0);
    }
    SUBCASE("a diverted message says where it was sent") {
      CHECK(long_field(send("divert"), "queueId") == 1);
      const auto held = read_all(c, "Held", 0);
      REQUIRE(held.messages.size() == 1);
      CHECK(
          held.messages[0].properties.ends_with("REAL_TOPIC\x01T\x02REAL_QID\x01"
                                                "1\x02TAGS\x01"
                                                "edited"));
      CHECK(c.call(send_command({.topic = "Held"})).code == Code::kNoPermission);
    }
    SUBCASE("a diversion does not disable a delay or a transaction") {
      const auto divert = [&](const char* name, const char* value) {
        return c.call(
            send_command({.properties = property("do", "divert") + property(name, value)}));
      };
      CHECK(divert("DELAY", "2").remark.ends_with("cannot honour its property DELAY"));
      CHECK(divert("TIMER_DELAY_SEC", "60").code == Code::kMessageIllegal);
      CHECK(divert("TRAN_MSG", "true").code == Code::kMessageIllegal);
      CHECK(divert("DELAY", "0").code == 0);
      CHECK(read_all(c, "Held", 0).messages.size() == 1);
    }
    SUBCASE("what is rejected or cannot be done is not stored") {
      const auto rejected = send("reject");
      CHECK(rejected.code == Code::kNoPermission);
      CHECK(rejected.remark == "not today");
      CHECK(send("lose").remark == "topic[Nowhere] not exist");
      CHECK(send("forge").remark.starts_with("test.probe has set a property"));
      CHECK(c.call(batch_of_two(property("do", "divert"), 1)).code == Code::kMessageIllegal);
      CHECK(c.call(batch_of_two(property("do", "delay"), 1)).code == Code::kMessageIllegal);
      CHECK(max_offset(c, "T", 1) + max_offset(c, "Held") == 0);
    }
  }

  TEST_CASE_FIXTURE(Probed, "a transaction stays pending if a feature fails at its commit") {
    static constexpr tenon_entry kEntry = plugin::detail::Module<FailingTimer>::entry();
    host::RegistryOptions linked_only;
    linked_only.use_environment = false;
    registry = host::PluginRegistry::create(linked_only);
    for (const auto* entry : {&tenon_entry_store_file, &tenon_entry_feature_transaction, &kEntry}) {
      add_plugin(*registry, *entry);
    }
    PluginSlots slots;
    slots.storage.options = &options;
    slots.without = {"tenon.feature.delay", "tenon.feature.pop", "tenon.feature.reports"};
    broker = Broker::start(test_config(folder.path()), *registry, slots, {&clock}).value();
    Client c(broker->port());
    const auto sent = c.call(send_command(
        {.queue_id = 1,
         .properties = property("TRAN_MSG", "true") + property("PGROUP", "PG") +
                       property("UNIQ_KEY", "id") + property("TIMER_DELAY_SEC", "60")}));
    REQUIRE(sent.code == 0);
    REQUIRE(read_all(c, kHalfTopicName, 0).messages.size() == 1);
    const SentHalf half{
        0, proto::parse_offset_message_id(text_field(sent, "msgId")).value().phys_offset, "id"};
    CHECK(c.call(end_command(half, kCommitState)).code != 0);
    end(c, half, kCommitState);
    CHECK(read_all(c, "Held", 0).messages.size() == 1);
    CHECK(max_offset(c, "T", 1) == 0);
  }

  TEST_CASE_FIXTURE(Probed, "a send that is not admitted gets the response that admit names") {
    std::map<std::string, std::pair<tenon_send_receipt, std::vector<std::uint64_t>>> seen;
    probe.attach = [](const tenon_host_feature& b) { b.declare_trigger(b.ctx, str("id")); };
    probe.appended = [&](const tenon_record& record, const tenon_send_receipt& receipt) {
      auto& [kept, positions] = seen[value_of(record, "id")];
      kept = receipt;
      if (record.inner_phys != nullptr) {
        positions.assign(record.inner_phys, record.inner_phys + record.count);
      }
    };
    probe.admit = [&](const tenon_record& record, tenon_send_receipt& receipt) {
      const auto first = seen.find(value_of(record, "id"));
      if (first == seen.end()) {
        return TENON_OK;
      }
      receipt = first->second.first;
      std::ranges::copy(first->second.second, record.inner_phys);
      return TENON_UNCHANGED;
    };
    REQUIRE(start().has_value());
    Client c(broker->port());
    const std::map<std::string, std::string> kinds{
        {"plain", ""},
        {"delayed", property("DELAY", "18")},
        {"scheduled", property("TIMER_DELAY_SEC", "600")},
        {"half", property("TRAN_MSG", "true")},
        {"batch", ""}};
    for (const auto& kind : kinds) {
      CAPTURE(kind.first);
      const auto send = [&](std::int32_t queue_id) {
        const std::string text = kind.second + property("id", kind.first);
        return c.call(kind.first == "batch"
                          ? batch_of_two(text, queue_id)
                          : send_command({.queue_id = queue_id, .properties = text}));
      };
      const auto first = send(1);
      clock.advance_ms(5);
      const auto second = send(2);
      CHECK(first.code + second.code == 0);
      CHECK(second.fields == first.fields);
      CHECK(first.field("recallHandle").has_value() == (kind.first == "scheduled"));
    }
    CHECK(max_offset(c, "T", 1) == 3);
    CHECK(max_offset(c, "T", 2) == 0);
    CHECK(max_offset(c, "SCHEDULE_TOPIC_XXXX", 17) == 1);
    CHECK(max_offset(c, "rmq_sys_wheel_timer") == 1);
    CHECK(max_offset(c, kHalfTopicName) == 1);
    broker.reset();
  }

  TEST_CASE_FIXTURE(Probed, "a claimed request is served, and an append needs the tenure") {
    probe.attach = [](const tenon_host_feature& b) { claim(b, 7000); };
    probe.serve = [&](tenon_exchange& exchange) {
      tenon_record record{};
      record.topic = str("Own");
      record.count = 1;
      record.born_host.family = record.store_host.family = 4;
      tenon_append_result result{};
      const std::uint64_t tenure = probe.tenure + exchange.request->body.len;
      probe.broker->append(
          probe.broker->ctx, tenure, 0, &record, sizeof record, 1, &result, sizeof result);
      exchange.append_status = result.status;
      put(*exchange.out, "offset", std::to_string(result.queue_offset));
      put(*exchange.out, ":body", "stored");
      return TENON_OK;
    };
    REQUIRE(start().has_value());
    Client c(broker->port());
    proto::Command request;
    request.code = 7000;
    CHECK(c.call(request).body == "stored");
    request.body = "x";
    CHECK(c.call(request).code == Code::kServiceNotAvailable);
    request.body.clear();
    CHECK(long_field(c.call(request), "offset") == 1);
  }

  TEST_CASE_FIXTURE(Probed, "an append at an offset is never stored at another") {
    SUBCASE("the store knows it") {}
    SUBCASE("a wrapper does not") {
      with_strangers = true;
    }
    REQUIRE(start().has_value());
    std::uint64_t offset = 70;
    tenon_record record{};
    record.topic = str("Own");
    record.count = 1;
    record.born_host.family = record.store_host.family = 4;
    record.flags = TENON_RECORD_AT_OFFSET | TENON_RECORD_AFTER_GAP;
    record.inner_phys = &offset;
    tenon_append_result result{};
    probe.broker->append(
        probe.broker->ctx, probe.tenure, 0, &record, sizeof record, 1, &result, sizeof result);
    CHECK(result.status == (with_strangers ? TENON_UNSUPPORTED : TENON_OK));
    CHECK(result.queue_offset == (with_strangers ? 0 : 70));
  }

  TEST_CASE_FIXTURE(Probed, "a feature's request to its broker passes no interceptor") {
    with_strangers = true;
    REQUIRE(start().has_value());
    proto::Command asked;
    asked.code = proto::RequestCode::kGetAllTopicConfig;
    CHECK(Client(broker->port()).call(asked).remark == "nobody comes in");
    tenon_invoke request{};
    request.size = sizeof request;
    request.code = asked.code;
    request.timeout_ms = 60'000;
    std::string body;
    const tenon_sink out{
        sizeof out, 0, &body, [](void* to, const tenon_kv* pairs, std::size_t n) noexcept {
          *static_cast<std::string*>(to) = plugin::text(pairs[n - 1].value);
        }};
    std::int32_t code = -1;
    CHECK(probe.broker->invoke(probe.broker->ctx, &request, &code, &out, nullptr) == TENON_OK);
    CHECK(code == 0);
    CHECK(body.find("topicConfigTable") != std::string::npos);
    broker->stop();
    CHECK(probe.broker->invoke(probe.broker->ctx, &request, &code, &out, nullptr) ==
          TENON_NOT_READY);
  }

  TEST_CASE_FIXTURE(Probed, "a checkpoint outlasts restarts, also one without its feature") {
    std::vector<std::int64_t> restored;
    probe.attach = [](const tenon_host_feature& b) { b.declare_checkpoint(b.ctx, str("p"), 1, 0); };
    probe.lead = [&](std::uint64_t log_end, tenon_error*) {
      const tenon_host_feature& b = *probe.broker;
      tenon_checkpoint c{sizeof c, 0, str("p"), 0, 0, 0, nullptr};
      const std::int64_t last = b.restore(b.ctx, TENON_RESTORE_START, &c) < 0 ? 0 : c.values[0];
      restored.push_back(last);
      const std::int64_t values[] = {last + 1, -1};
      c = {sizeof c, 0, str("p"), log_end, 0, 1, values + 1};
      CHECK(b.log_sum(b.ctx, log_end, &c.sum) == TENON_OK);
      CHECK(b.checkpoint(b.ctx, &c) == TENON_INVALID);
      c.values = values;
      return b.checkpoint(b.ctx, &c);
    };
    for (const bool with_probe : {true, true, false, true}) {
      REQUIRE(start(with_probe).has_value());
      CHECK(Client(broker->port()).call(send_command({})).code == 0);
    }
    CHECK(restored == std::vector<std::int64_t>{0, 1, 2});
  }

  TEST_CASE_FIXTURE(Probed, "a feature that collides or cannot lead fails the start by name") {
    probe.attach = [](const tenon_host_feature& b) { claim(b, 37); };
    CHECK(refusal() ==
          "feature tenon.feature.transaction: the request code 37 is claimed by test.probe too");
    for (const std::int32_t code : {310, 34}) {
      probe.attach = [code](const tenon_host_feature& b) { claim(b, code); };
      CHECK(refusal().ends_with(std::to_string(code) + ", which the broker serves itself"));
    }
    probe.attach = [](const tenon_host_feature& b) {
      b.declare_checkpoint(b.ctx, str("a b"), 1, 0);
    };
    CHECK(refusal().starts_with("feature test.probe: the checkpoint \"a b\" needs a name"));
    probe.attach = {};
    probe.resigned = 0;
    probe.lead = [](std::uint64_t, tenon_error* err) {
      return tenon_fail(err, TENON_IO, "no luck");
    };
    CHECK(refusal() == "feature test.probe: no luck");
    CHECK(probe.resigned == 1);
  }
}

}  // namespace tenon::broker::test::seam

// Settings that change while the broker runs (spec: broker §2.7, remoting §7.3).
#include "admin/live_config.h"

#include "broker_harness.h"
#include "util/key_visitor.h"

#include "tenon/broker/keys.h"

#include <doctest/doctest.h>

#include <map>
#include <string>
#include <tuple>
#include <vector>

using namespace tenon;
using namespace tenon::broker;
using namespace tenon::broker::test;
using C = proto::RequestCode;

namespace {

proto::Command update(std::string body) {
  proto::Command c;
  c.code = C::kUpdateBrokerConfig;
  c.body = std::move(body);
  return c;
}

std::string shown(Client& c) {
  proto::Command get;
  get.code = C::kGetBrokerConfig;
  return c.call(get).body;
}

bool has_line(const std::string& text, const std::string& line) {
  return ("\n" + text).find("\n" + line + "\n") != std::string::npos;
}

}  // namespace

TEST_SUITE("broker/live_config") {
  TEST_CASE("properties text as Java reads it") {
    const auto p = parse_properties(
        "# comment\n! another\n\n a = b c \r\nx:y\nkey\\ with=v\\=1\nempty=\nalone\na=second");
    CHECK(p.size() == 5);
    CHECK(p.at("a") == "second");
    CHECK(p.at("x") == "y");
    CHECK(p.at("key with") == "v=1");
    CHECK(p.at("empty").empty());
    CHECK(p.at("alone").empty());
  }

  TEST_CASE("a changed setting is in force at once, shows, and survives a restart") {
    // broker §23.7
    auto folder = std::make_shared<TempFolder>();
    {
      TestBroker b(folder);
      Client c(b.port());
      REQUIRE(c.call(send_command({.body = std::string(2000, 'x')})).code == 0);
      CHECK(c.call(update("maxMessageSize=1500\n")).code == 0);
      CHECK(c.call(send_command({.body = std::string(2000, 'x')})).code == 13);
      CHECK(has_line(shown(c), "maxMessageSize=1500"));
      CHECK(has_line(read_text(folder->path() / "config" / "broker.properties"),
                     "maxMessageSize=1500"));
      proto::Command get;
      get.code = C::kGetBrokerConfig;
      const auto version = proto::decode_data_version(text_field(c.call(get), "version"));
      REQUIRE(version.has_value());
      CHECK(version.value().counter == 1);
    }
    TestBroker again(folder);
    Client c(again.port());
    CHECK(c.call(send_command({.body = std::string(2000, 'x')})).code == 13);
    CHECK(has_line(shown(c), "maxMessageSize=1500"));
  }

  TEST_CASE("refusals and values that do not fit change nothing") {  // broker §23.7
    TestBroker b;
    Client c(b.port());
    const auto before = shown(c);
    const auto black = c.call(update("maxMessageSize=1500\nrocketmqHome=/x\n"));
    CHECK(black.code == 16);
    CHECK(black.remark == "Can not update config in black list.");
    const auto fixed = c.call(update("maxMessageSize=1500\nbrokerName=other\n"));
    CHECK(fixed.code == 1);
    CHECK(fixed.remark.find("brokerName") == 0);
    for (const auto& [line, reason] : std::map<std::string, std::string>{
             {"maxMessageSize=many", "maxMessageSize is 'many', must be a whole number"},
             {"maxMessageSize=33554432", "from 1024 to 15728640"},
             {"fileReservedTime=48h", "fileReservedTime is '48h', must be a whole number"},
             {"traceOn=perhaps", "traceOn is 'perhaps', must be true or false"},
             {"aclEnable=true", "aclEnable cannot be changed while the broker runs"},
             {"deleteWhen=noon", "deleteWhen cannot be 'noon'"},
             {"maxMesageSize=2000", "did you mean \"maxMessageSize\""},
             {"timerWheelEnable=false", "timerWheelEnable is unknown, or can only be set in"}}) {
      const auto rejected = c.call(update("brokerPermission=4\n" + line));
      CHECK(rejected.code == 1);
      CHECK_MESSAGE(rejected.remark.find(reason) != std::string::npos, rejected.remark);
    }
    const auto harmless = c.call(update("sendMessageThreadPoolNums=64\naclEnable=false"));
    CHECK(harmless.code == 0);
    CHECK(harmless.remark ==
          "accepted, but without effect on this broker: sendMessageThreadPoolNums");
    CHECK(c.call(update("")).code == 0);
    CHECK(shown(c) == before);
  }

  TEST_CASE("the declared range of a setting holds at the start and at a change") {
    struct Ranges final : KeyVisitor {
      void key(std::string_view, config::ValueRef, const config::KeyInfo&) override {}
      void live(std::string_view name,
                config::LiveRef value,
                const config::KeyInfo& info) override {
        if (auto* const* member = std::get_if<Live<std::int64_t>*>(&value)) {
          found.emplace_back(std::string(name), *member, info);
        }
      }
      std::vector<std::tuple<std::string, Live<std::int64_t>*, config::KeyInfo>> found;
    } ranges;
    const TempFolder folder;
    BrokerConfig config = test_config(folder.path());
    describe(ranges, config);
    REQUIRE(ranges.found.size() >= 6);
    LiveConfig live(config, system_clock());
    for (const auto& [name, member, info] : ranges.found) {
      const std::string assign = std::string(info.rocketmq) + "=";
      INFO(assign);
      CHECK(live.update(assign + std::to_string(info.max)).has_value());
      CHECK(member->get() == info.max);
      CHECK(live.update(assign + std::to_string(info.min - 1)).has_error());
      member->set(info.min - 1);
      const auto bad = validate(config);
      REQUIRE(bad.has_error());
      CHECK(bad.error().detail.starts_with(name + " is "));
      CHECK(live.update(assign + std::to_string(info.min)).has_value());
      CHECK(validate(config).has_value());
    }
  }

  TEST_CASE("the largest body cannot be raised above the largest frame") {
    const TempFolder folder;
    BrokerConfig config = test_config(folder.path());
    config.frame_max_bytes = 5 << 20;
    LiveConfig live(config, system_clock());
    CHECK(live.update("maxMessageSize=5242880").has_value());
    CHECK(live.update("maxMessageSize=5242881").has_error());
  }

  TEST_CASE("every setting that mqadmin exportConfigs reads is shown") {
    TestBroker b;
    Client c(b.port());
    const auto settings = parse_properties(shown(c));
    for (const char* name : {"brokerClusterName",
                             "brokerId",
                             "brokerName",
                             "brokerRole",
                             "fileReservedTime",
                             "filterServerNums",
                             "flushDiskType",
                             "maxMessageSize",
                             "messageDelayLevel",
                             "msgTraceTopicName",
                             "slaveReadEnable",
                             "traceOn",
                             "traceTopicEnable",
                             "useTLS",
                             "autoCreateTopicEnable",
                             "autoCreateSubscriptionGroup"}) {
      CHECK_MESSAGE(settings.contains(name), name);
    }
  }

  TEST_CASE("automatic creation can be switched on, and the wait in the send queue changed") {
    BrokerConfig config = test_config("");
    config.auto_create_topic = false;
    TestBroker b(config);
    Client c(b.port());
    CHECK(c.call(send_command({})).code == 17);
    REQUIRE(c.call(update("autoCreateTopicEnable=TRUE\nwaitTimeMillsInSendQueue=1000")).code == 0);
    CHECK(c.call(send_command({})).code == 0);
    CHECK(b.broker().config().wait_in_send_queue_ms.get() == 1000);
  }

  TEST_CASE("the saved settings as editors leave them; an empty file means none") {
    const TempFolder folder;
    const auto file = folder.path() / "config" / "broker.properties";
    write_text(file.string() + ".bak", "maxMessageSize=2000\n");
    for (const auto& [text, size] :
         std::map<std::string, std::uint32_t>{{"\xef\xbb\xbfmaxMessageSize=1500\r\n", 1500},
                                              {"# old\rmaxMessageSize 1500\r", 1500},
                                              {"", 4 << 20}}) {
      write_text(file, text);
      BrokerConfig config = test_config(folder.path());
      REQUIRE(LiveConfig(config, system_clock()).load().has_value());
      CHECK(config.message_max_bytes.get() == size);
    }
  }

  TEST_CASE("the permission of the broker can be taken and given back") {
    TestBroker b;
    Client c(b.port());
    REQUIRE(c.call(send_command({})).code == 0);
    CHECK(c.call(update("brokerPermission=4")).code == 0);
    CHECK(c.call(send_command({})).code == 0);  // routes of before still work (broker §23.6)
    CHECK(c.call(pull_command({})).code == 0);
    CHECK(c.call(update("brokerPermission=2")).code == 0);
    CHECK(c.call(pull_command({})).code == 16);
    CHECK(c.call(update("brokerPermission=6")).code == 0);
    CHECK(c.call(send_command({})).code == 0);
  }
}

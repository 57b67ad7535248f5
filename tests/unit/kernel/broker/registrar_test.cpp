// The registrar against real name servers.
#include "role/registrar.h"

#include "wait_until.h"

#include "tenon/namesrv/name_server.h"
#include "tenon/net/rpc_client.h"

#include <doctest/doctest.h>
#include <fmt/format.h>

#include <atomic>
#include <filesystem>
#include <fstream>
#include <map>
#include <mutex>
#include <string>

#include <stdlib.h>

namespace {

using namespace tenon;
using namespace tenon::broker;
using tenon::test::wait_until;

/// A name server that can be restarted at its port and counts the bytes of registrations.
class Routes {
 public:
  Routes() { start(); }
  void start() {
    const auto count = [this](net::ConnectionHandler& inner) {
      return std::make_unique<Counter>(inner, bytes);
    };
    server_ = namesrv::NameServer::start(
                  {.listen_host = "127.0.0.1", .listen_port = port_}, nullptr, {.intercept = count})
                  .value();
    port_ = server_->port();
  }
  void stop() { server_.reset(); }
  std::string address() const { return fmt::format("127.0.0.1:{}", port_); }
  proto::Command ask(std::int32_t code, std::string_view key, std::string_view value) {
    proto::Command c{.code = code};
    c.set(key, value);
    auto response = rpc_->call_blocking(address(), c, std::chrono::seconds(60));
    return response ? response.value() : proto::Command{.code = -1};
  }
  proto::TopicRoute route(std::string_view topic) {
    const auto response = ask(proto::RequestCode::kGetRouteinfoByTopic, "topic", topic);
    return response.code == 0 ? proto::decode_topic_route(response.body).value()
                              : proto::TopicRoute{};
  }
  std::map<std::int64_t, std::string> members() {
    const auto found = route("TBW102");
    return found.brokers.empty() ? std::map<std::int64_t, std::string>{} : found.brokers[0].addrs;
  }
  net::IoPool& pool() { return *pool_; }

  std::atomic<std::size_t> bytes{0};

 private:
  class Counter final : public net::ConnectionHandler {
   public:
    Counter(net::ConnectionHandler& inner, std::atomic<std::size_t>& sum)
        : inner_(inner),
          sum_(sum) {}
    void on_commands(const net::ConnectionPtr& connection,
                     std::span<const proto::CommandView> commands,
                     const net::BufferRef& keep) override {
      for (const proto::CommandView& c : commands) {
        sum_ += c.body.size();
      }
      inner_.on_commands(connection, commands, keep);
    }
    void on_close(const net::ConnectionPtr& connection, net::CloseReason reason) override {
      inner_.on_close(connection, reason);
    }

   private:
    net::ConnectionHandler& inner_;
    std::atomic<std::size_t>& sum_;
  };

  std::unique_ptr<net::IoPool> pool_ = net::IoPool::start({}).value();
  std::unique_ptr<net::RpcClient> rpc_ = net::RpcClient::create(*pool_, {});
  std::uint16_t port_ = 0;
  std::unique_ptr<namesrv::NameServer> server_{};
};

/// The part of a broker that registers, with `extra_topics` stored topics T0, T1 and so on.
class Member {
 public:
  Member(Routes& routes, const std::string& address, int extra_topics = 0)
      : config_(config_for(routes, extra_topics)),
        advertised_{.address = address},
        topics(config_, system_clock()),
        registrar(config_, advertised_, topics, routes.pool()) {
    REQUIRE(topics.load().has_value());
    topics.on_change([this] { registrar.trigger(); });
    registrar.on_master([this](const MasterInfo& info) {
      const std::scoped_lock lock(mutex_);
      told_ = info;
    });
  }
  ~Member() {
    registrar.stop();
    std::error_code ignored;
    std::filesystem::remove_all(config_.store_root, ignored);
  }
  Member(const Member&) = delete;
  Member& operator=(const Member&) = delete;

  MasterInfo told() {
    const std::scoped_lock lock(mutex_);
    return told_;
  }

 private:
  static BrokerConfig config_for(const Routes& routes, int extra_topics) {
    std::string root = (std::filesystem::temp_directory_path() / "tenon-registrar-XXXXXX").string();
    REQUIRE(::mkdtemp(root.data()) != nullptr);
    BrokerConfig config;
    config.name = "group";
    config.store_root = root;
    config.namesrv = {routes.address()};
    config.register_period_ms = 60'000;
    config.register_timeout_ms = 120'000;
    proto::TopicTable table;
    for (int i = 0; i < extra_topics; ++i) {
      const std::string name = fmt::format("T{}", i);
      table.topics[name] = {.name = name, .read_queue_count = 1, .write_queue_count = 1};
    }
    std::filesystem::create_directories(config.store_root / "config");
    std::ofstream(config.store_root / "config" / "topics.json") << proto::encode(table);
    return config;
  }

  BrokerConfig config_;
  Advertised advertised_;
  std::mutex mutex_{};
  MasterInfo told_{};

 public:
  Topics topics;
  Registrar registrar;
};

using Members = std::map<std::int64_t, std::string>;

}  // namespace

TEST_SUITE("broker/registrar") {
  TEST_CASE("a name server that is back has the routes long before the next period") {
    Routes routes;
    Member a(routes, "a:1");
    a.registrar.start();
    for (int round = 0; round < 2; ++round) {
      routes.stop();
      const std::string topic = fmt::format("Meanwhile{}", round);
      REQUIRE(a.topics.update({.name = topic}).has_value());
      routes.start();
      CHECK(wait_until([&] { return !routes.route(topic).queues.empty(); },
                       std::chrono::seconds(30)));
      CHECK(routes.members() == Members{{0, "a:1"}});
    }
  }

  TEST_CASE("a lone slave that is listed again tells its topics again") {
    Routes routes;
    Member b(routes, "b:1");
    for (const bool listed : {true, false, true}) {
      b.registrar.announce({.id = 1, .listed = listed});
      b.registrar.start();
      CHECK(b.registrar.register_and_wait() == listed);
      CHECK(routes.members() == (listed ? Members{{1, "b:1"}} : Members{}));
    }
  }

  TEST_CASE("a change of master, and the old one's return") {
    Routes routes;
    Member a(routes, "a:1");
    Member b(routes, "b:1");
    a.registrar.announce({.id = 0, .epoch = 1, .ha_port = 77});
    b.registrar.announce({.id = 1, .epoch = 1});
    a.registrar.start();
    b.registrar.start();
    CHECK(b.told().address == "a:1");
    CHECK(b.told().ha_address.ends_with(":77"));

    b.registrar.announce({.id = 0, .epoch = 2});
    CHECK(b.registrar.register_and_wait());
    CHECK(routes.members() == Members{{0, "b:1"}});

    CHECK_FALSE(a.registrar.register_and_wait());
    const MasterInfo told = a.told();
    CHECK(told.rejected);
    CHECK(told.address == "b:1");
    CHECK(told.epoch == 2);
    a.registrar.announce({.id = told.free_id, .epoch = told.epoch});
    CHECK(a.registrar.register_and_wait());
    CHECK_FALSE(a.told().rejected);
    CHECK(routes.members() == Members{{0, "b:1"}, {1, "a:1"}});
    a.registrar.stop();
    CHECK(routes.members() == Members{{0, "b:1"}});
  }

  TEST_CASE("a large table is routed, and a change of one topic sends that topic only") {
#if defined(__SANITIZE_THREAD__) || defined(__SANITIZE_ADDRESS__)
    const int count = 10'000;  // more can outlast the period, which sends the whole table again
#else
    const int count = ::getenv("TENON_FULL") != nullptr ? 200'000 : 10'000;
#endif
    Routes routes;
    Member a(routes, "a:1", count);
    a.registrar.start();
    const auto all = routes.ask(proto::RequestCode::kGetAllTopicListFromNameserver, "k", "v");
    CHECK(proto::decode_topic_list(all.body).value().topics.size() ==
          a.topics.table().topics.size());

    routes.bytes = 0;
    REQUIRE(a.topics.update({.name = "T7", .read_queue_count = 9}).has_value());
    CHECK(a.registrar.register_and_wait());
    CHECK(routes.route("T7").queues.at(0).read_queue_count == 9);
    CHECK(routes.bytes < 1000);
  }
}

// Calls that block, made where the answer would come: they are refused, or do not wait.
#include "client/blocking.h"

#include "fake_cluster.h"
#include "producer/producer_core.h"

#include "tenon/sdk.h"

#include <doctest/doctest.h>

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>

using namespace tenon::sdk;
using namespace tenon::sdk::test;
using namespace std::chrono_literals;
namespace proto = tenon::proto;
using detail::ProducerCore;
using proto::RequestCode;

namespace {

Message addressed_to(std::string topic) {
  Message m;
  m.topic = std::move(topic);
  m.body = "body";
  return m;
}

struct Fixture {
  Fixture() {
    cluster.add_topic("T", {"a"}, 1);
    cluster.add_topic("New", {"a"}, 1);
    client = cluster.client();
    producer = ProducerCore::create(*client, {}).value();
  }
  ~Fixture() { producer->stop(); }
  Fixture(const Fixture&) = delete;
  Fixture& operator=(const Fixture&) = delete;

  /// In a callback of the producer. Returns when it has ended.
  void on_io_thread(const std::function<void()>& fn) {
    std::atomic<bool> done{false};
    producer->start(
        addressed_to("T"),
        [&](Result<Receipt> r) {
          CHECK(r.has_value());
          fn();
          done = true;
        },
        {},
        SendForm::kAsync);
    REQUIRE(eventually([&] { return done.load(); }));
  }

  FakeCluster cluster;
  std::shared_ptr<detail::ClientCore> client;
  std::shared_ptr<ProducerCore> producer;
};

}  // namespace

TEST_SUITE("sdk/blocking") {
  TEST_CASE("on an I/O thread every call that waits for an answer is refused") {
    Fixture f;
    f.on_io_thread([&] {
      Message m = addressed_to("T");
      CHECK(f.producer->send(Message(m), {}).error().is(Errc::kInvalidArgument));
      CHECK(
          f.producer->send_batch(std::span(&m, 1), {}, nullptr).error().is(Errc::kInvalidArgument));
      CHECK(f.producer->request(m, {}).error().is(Errc::kInvalidArgument));
      CHECK(f.producer->queues("New").error().is(Errc::kInvalidArgument));
      // v1 T a 1700000060000 ID
      CHECK(f.producer->recall("T", "djEgVCBhIDE3MDAwMDAwNjAwMDAgSUQ=")
                .error()
                .is(Errc::kInvalidArgument));
      CHECK(f.client->calls()
                .ask("a:10911", make_request(RequestCode::kHeartBeat), 1s)
                .error()
                .is(Errc::kInvalidArgument));
    });
    CHECK(f.cluster.requests(RequestCode::kSendMessageV2).size() == 1);
    CHECK(f.cluster.requests(RequestCode::kSendBatchMessage).empty());
    CHECK(f.cluster.requests(RequestCode::kRecallMessage).empty());
  }

  TEST_CASE("a one-way send arrives from there too, also to a topic whose route is not known") {
    Fixture f;
    f.on_io_thread([&] {
      CHECK(f.producer->send_oneway(addressed_to("T"), {}).has_value());
      CHECK(f.producer->send_oneway(addressed_to("New"), {}).has_value());
      CHECK(f.producer->send_oneway(addressed_to("a b"), {}).error().is(Errc::kInvalidArgument));
    });
    CHECK(eventually([&] { return f.cluster.stored({"New", "a", 0}).size() == 1; }));
    CHECK(f.cluster.stored({"T", "a", 0}).size() == 2);
  }

  TEST_CASE("a worker of a client may wait for answers, nobody may end anything there") {
    Fixture f;
    std::atomic<bool> done{false};
    f.client->worker().post([&] {
      CHECK(f.producer->send(addressed_to("T"), {}).has_value());
      CHECK(may_block().error().is(Errc::kInvalidArgument));
      done = true;
    });
    CHECK(eventually([&] { return done.load(); }));
    CHECK(may_block().has_value());
  }
}

// How brokers learn of the client's producers and consumers: heartbeats, and unregistering.
#include "client/client_core.h"

#include "tenon/base/log.h"

#include <condition_variable>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::int64_t kHeartbeatPauseMs = 1'000;

/// Blocks until a number of answers has come.
class Countdown {
 public:
  explicit Countdown(std::size_t n)
      : left_(n) {}
  void one() {
    const std::scoped_lock lock(mutex_);
    if (--left_ == 0) {
      done_.notify_all();
    }
  }
  void wait(std::chrono::milliseconds limit) {
    std::unique_lock lock(mutex_);
    done_.wait_for(lock, limit, [this] { return left_ == 0; });
  }

 private:
  std::mutex mutex_;
  std::condition_variable done_;
  std::size_t left_;
};

}  // namespace

void ClientCore::heartbeat(std::function<void()> done) {
  {
    const std::scoped_lock lock(heartbeat_mutex_);
    if (done) {
      (heartbeat_.running ? heartbeat_.followed : heartbeat_.ended).push_back(std::move(done));
    }
    if (heartbeat_.running) {
      heartbeat_.again = true;
      return;
    }
    heartbeat_.running = true;
  }
  send_heartbeat();
}

void ClientCore::send_heartbeat() {
  bool has_consumer = false;
  const proto::HeartbeatData data = heartbeat_data(has_consumer);
  std::vector<std::string> targets;
  if (!data.producer_groups.empty()) {
    for (const Routes::Peer& peer : routes_->peers()) {
      if (peer.id == 0 || has_consumer) {
        targets.push_back(peer.address);
      }
    }
  }
  if (targets.empty()) {
    end_heartbeat();
    return;
  }
  proto::Command c = make_request(proto::RequestCode::kHeartBeat);
  c.body = proto::encode(data);
  auto left = std::make_shared<std::atomic<std::size_t>>(targets.size());
  for (const std::string& address : targets) {
    calls_->start(
        address, c, options_.api_timeout, [this, left, address](Result<proto::Command> r) {
          if (!r) {
            log_debug("sdk", "heartbeat failed peer={} reason=\"{}\"", address, r.error().text());
          }
          if (left->fetch_sub(1) == 1) {
            end_heartbeat();
          }
        });
  }
}

void ClientCore::end_heartbeat() {
  std::vector<std::function<void()>> ended;
  bool again = false;
  {
    const std::scoped_lock lock(heartbeat_mutex_);
    ended = std::exchange(heartbeat_.ended, std::exchange(heartbeat_.followed, {}));
    again = std::exchange(heartbeat_.again, false);
    heartbeat_.running = again;
  }
  for (const std::function<void()>& fn : ended) {
    fn();
  }
  if (again) {
    send_heartbeat();
  }
}

/// Runs it when the brokers have got every heartbeat that was built before this call.
void ClientCore::after_heartbeat(std::function<void()> fn) {
  {
    const std::scoped_lock lock(heartbeat_mutex_);
    if (heartbeat_.running) {
      heartbeat_.ended.push_back(std::move(fn));
      return;
    }
  }
  fn();
}

void ClientCore::heartbeat_blocking() {
  auto countdown = std::make_shared<Countdown>(1);
  heartbeat([countdown] { countdown->one(); });
  countdown->wait(2 * options_.api_timeout);
}

void ClientCore::heartbeat_soon() {
  if (heartbeat_due_.exchange(true)) {
    return;
  }
  const std::int64_t last = heartbeat_soon_ms_.load();
  const std::int64_t pause = last == 0 ? 0 : last + kHeartbeatPauseMs - steady_ms();
  timers_.add(std::chrono::milliseconds(pause), [this] {
    heartbeat_soon_ms_.store(steady_ms());
    heartbeat_due_.store(false);
    heartbeat();
  });
}

void ClientCore::unregister(const std::string& producer_group, const std::string& consumer_group) {
  const auto peers = routes_->peers();
  if (peers.empty()) {
    return;
  }
  proto::Command c = make_request(proto::RequestCode::kUnregisterClient);
  c.set("clientID", id_);
  if (!producer_group.empty()) {
    c.set("producerGroup", producer_group);
  }
  if (!consumer_group.empty()) {
    c.set("consumerGroup", consumer_group);
  }
  auto countdown = std::make_shared<Countdown>(peers.size());
  // Trap: a heartbeat that is under way may name the group still. After this request it would bring
  // a member back that is gone, and the others would leave queues to it.
  after_heartbeat([this, c = std::move(c), peers, countdown] {
    for (const Routes::Peer& peer : peers) {
      calls_->start(peer.address, c, options_.api_timeout, [countdown](Result<proto::Command>) {
        countdown->one();
      });
    }
  });
  if (!on_own_thread()) {
    countdown->wait(2 * options_.api_timeout);
  }
}

}  // namespace tenon::sdk::detail

#include "roles/rival_masters.h"

#include "roles/routed_members.h"

#include "tenon/base/worker_pool.h"
#include "tenon/proto/json.h"

#include <utility>

namespace tenon::broker {
namespace {

constexpr std::chrono::seconds kRivalPeriod{3};
constexpr std::chrono::seconds kRivalTimeout{2};
constexpr std::chrono::seconds kRivalRemembered{20};
constexpr std::size_t kRivalsMax = 16;
constexpr std::size_t kRivalAddressMaxBytes = 300;

}  // namespace

void RivalMasters::start() {
  thread_ = start_thread("rival-masters", [this] { run(); });
}

void RivalMasters::stop() {
  if (thread_.joinable()) {
    std::unique_lock lock(mutex_);
    stopping_ = true;
    lock.unlock();
    stop_.notify_one();
    thread_.join();
  }
}

void RivalMasters::note(std::string_view address) {
  const std::scoped_lock lock(mutex_);
  if (const std::string key(address.substr(0, kRivalAddressMaxBytes));
      seen_.size() < kRivalsMax || seen_.contains(key)) {
    seen_[key] = Steady::now();
  }
}

std::set<std::string> RivalMasters::addresses() const {
  const std::scoped_lock lock(mutex_);
  std::set<std::string> all;
  for (const auto& [address, at] : seen_) {
    if (Steady::now() - at < kRivalRemembered) {
      all.insert(address);
    }
  }
  return all;
}

void RivalMasters::run() {
  std::unique_lock lock(mutex_);
  while (!stop_.wait_for(lock, kRivalPeriod, [this] { return stopping_; })) {
    lock.unlock();
    std::set<std::string> asked;
    if (!node_.deps().log.is_replica()) {
      asked = addresses();
      for (const auto& [address, id] :
           routed_member_ids(node_.deps().config, node_.rpc(), kRivalTimeout)) {
        if (id == 0 && address != node_.address()) {
          asked.insert(address);
        }
      }
    }
    std::erase_if(asked, [this](const std::string& address) { return !is_rival(address); });
    lock.lock();
    seen_.clear();
    for (const std::string& address : asked) {
      seen_[address] = Steady::now();
    }
  }
}

bool RivalMasters::is_rival(const std::string& address) const {
  const std::string& name = node_.deps().config.name;
  proto::Command request;
  request.code = proto::RequestCode::kGetRoleStatus;
  const auto response = node_.rpc().call_blocking(address, request, kRivalTimeout);
  if (!response || response.value().code == proto::ResponseCode::kRequestCodeNotSupported) {
    return response.has_value();  // a Java broker that the routes list as the master
  }
  const auto document = proto::JsonDocument::parse(response.value().body);
  const proto::JsonNode status = document ? document.value().root() : proto::JsonNode{};
  // The address of a broker group leads back to this broker.
  if (status["role"].string() != "master" || status["name"].string() != name ||
      status["ha_address"].string() == node_.ha_address()) {
    return false;
  }
  request.code = proto::RequestCode::kReadLogRange;
  request.set("brokerName", name).set("rival", node_.address());
  (void)node_.rpc().call_blocking(address, std::move(request), kRivalTimeout).has_value();
  return true;
}

}  // namespace tenon::broker

#include "client/absences.h"

#include "tenon/proto/codes.h"
#include "tenon/proto/roster.h"

#include <vector>

namespace tenon::sdk {
namespace {

std::vector<std::string> masters_in(const proto::ClusterInfo& registered,
                                    const std::string& cluster) {
  std::vector<std::string> masters;
  for (const auto& [name, broker] : registered.brokers) {
    if (broker.cluster == cluster && broker.addrs.contains(0)) {
      masters.push_back(broker.addrs.at(0));
    }
  }
  return masters;
}

bool says_forgotten(const Result<proto::Command>& response, const std::string& broker) {
  if (!response || response->code != proto::ResponseCode::kSuccess) {
    return false;
  }
  const auto document = proto::JsonDocument::parse(response->body);
  return document.has_value() &&
         proto::is_forgotten(proto::roster_in(document.value().root())[broker]);
}

}  // namespace

bool Absences::is_due() {
  const std::uint64_t now = clock_.mono_ns();
  const std::scoped_lock lock(mutex_);
  if (reviewed_ns_ &&
      std::chrono::nanoseconds(now) < std::chrono::nanoseconds(*reviewed_ns_) + kPause) {
    return false;
  }
  reviewed_ns_ = now;
  return true;
}

void Absences::review() {
  if (!is_due() || routes_.with_absent_brokers().empty()) {
    return;
  }
  routes_.ask_name_server(make_request(proto::RequestCode::kGetBrokerClusterInfo),
                          [this](const Result<proto::Command>& response) {
                            if (!response || response->code != proto::ResponseCode::kSuccess) {
                              return;
                            }
                            if (const auto info = proto::decode_cluster_info(response->body)) {
                              judge(info.value());
                            }
                          });
}

void Absences::judge(const proto::ClusterInfo& registered) {
  std::unique_lock lock(mutex_);
  const std::set<TopicAtBroker> seen_before = std::exchange(without_topic_, {});
  const std::size_t turn = turn_++;
  lock.unlock();
  for (const TopicInfoPtr& info : routes_.with_absent_brokers()) {
    for (const TopicInfo::Broker& broker : info->brokers) {
      if (!broker.absent) {
        continue;
      }
      const TopicAtBroker subject(info->topic, broker.name);
      if (const auto found = registered.brokers.find(broker.name);
          found != registered.brokers.end() && found->second.addrs.contains(0)) {
        check_topic_left(subject, seen_before.contains(subject));
      } else if (const auto masters = masters_in(registered, broker.cluster); !masters.empty()) {
        check_forgotten(subject, masters[turn % masters.size()]);
      }
    }
  }
}

/// Trap: one look is not enough. The route may come from a lookup that began before the broker group
/// registered.
void Absences::check_topic_left(const TopicAtBroker& subject, bool second_look) {
  routes_.fetch(subject.first, [this, subject, second_look](const Result<TopicInfoPtr>& route) {
    const TopicInfo::Broker* broker = route ? (*route)->broker(subject.second) : nullptr;
    if (broker == nullptr || !broker->absent) {
      return;
    }
    if (second_look) {
      routes_.give_up(subject.first, subject.second);
    } else {
      const std::scoped_lock lock(mutex_);
      without_topic_.insert(subject);
    }
  });
}

void Absences::check_forgotten(const TopicAtBroker& subject, const std::string& witness) {
  calls_.start(witness,
               make_request(proto::RequestCode::kGetRoster),
               timeout_,
               [this, subject](const Result<proto::Command>& response) {
                 if (says_forgotten(response, subject.second)) {
                   routes_.give_up(subject.first, subject.second);
                 }
               });
}

}  // namespace tenon::sdk

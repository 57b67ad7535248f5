#include "source.h"

#include "pulled.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/base/name_servers.h"
#include "tenon/ops/changes.h"
#include "tenon/proto/remark_kind.h"
#include "tenon/proto/seek.h"
#include "tenon/proto/sign.h"

#include <fmt/format.h>

#include <algorithm>
#include <stdexcept>
#include <utility>

namespace tenon::mirror {
namespace {

constexpr std::chrono::milliseconds kEventTimeout{100};
constexpr std::chrono::milliseconds kNameServerTimeout{3'000};
constexpr std::chrono::seconds kLimitedSilence{2};
constexpr std::chrono::seconds kLimitedTime{8};

}  // namespace

Source::Source(const Options& options, std::string broker, Inbox& inbox, std::function<void()> tick)
    : options_(options),
      broker_(std::move(broker)),
      inbox_(inbox),
      tick_(std::move(tick)) {
  auto pool = net::IoPool::start({.threads = 1, .name = "mirror-io"});
  if (!pool) {
    throw std::runtime_error(pool.error().detail);
  }
  pool_ = std::move(pool).value();
  constexpr std::uint32_t kFrameMaxBytes = 256U << 20;  // A frame may hold a whole table.
  rpc_ = net::RpcClient::create(*pool_,
                                {.tls = options.tls,
                                 .limits = {.frame_max_bytes = kFrameMaxBytes},
                                 .in_flight_max = std::size_t{1} << 20});
}

Source::~Source() {
  rpc_->stop();
  pool_->stop();
  inbox_.take_events({});  // The queued events refer to objects that are being destroyed.
}

void Source::send_to(const std::string& address,
                     proto::Command request,
                     std::chrono::milliseconds timeout,
                     std::function<void(Response)> done) {
  if (!options_.access_key.empty()) {
    proto::sign(request, options_.access_key, options_.secret_key);
  }
  const auto responded = [&inbox = inbox_, done = std::move(done)](Result<net::RpcAnswer> answer) {
    auto response = answer ? Response(proto::Command::from(*answer.value().command))
                           : Response(std::move(answer).error());
    inbox.post([done, kept = std::move(response)]() mutable { done(std::move(kept)); });
  };
  rpc_->call(address, std::move(request), timeout, responded);
}

void Source::send(proto::Command request, std::function<void(Response)> done) {
  request.set("bname", broker_);  // RocketMQ's proxy finds the broker by this field.
  send_to(master_,
          std::move(request),
          options_.timeout,
          [this, done = std::move(done)](Response response) {
            last_response_ = response ? std::chrono::steady_clock::now() : last_response_;
            done(std::move(response));
          });
}

void Source::limit_waits(bool limited) noexcept {
  const auto now = std::chrono::steady_clock::now();
  deadline_ = limited ? std::optional(now + kLimitedTime) : std::nullopt;
  limited_since_ = limited && last_response_ > limited_since_ ? now : limited_since_;
}

Result<> Source::handle_events(std::chrono::milliseconds timeout) {
  for (const auto& event : inbox_.take_events(timeout)) {
    event();
  }
  tick_();
  if (inbox_.closed() || inbox_.has_order(defers_orders_)) {
    return Error{Errc::kCancelled, "another command, or a change of the master, came between"};
  }
  if (deadline_ &&
      std::chrono::steady_clock::now() >
          std::min(*deadline_, std::max(last_response_, limited_since_) + kLimitedSilence)) {
    return Error{Errc::kNotReady, "the source does not respond in time"};
  }
  return ok();
}

Result<std::vector<proto::Command>> Source::ask_all(std::vector<proto::Command> requests) {
  return gather(std::move(requests), "");
}

Result<std::vector<proto::Command>> Source::gather(std::vector<proto::Command> requests,
                                                   const std::string& name_server) {
  constexpr std::size_t kInFlightMax = 64;
  struct Gathered {
    std::vector<proto::Command> responses{};
    std::size_t count = 0;
    std::optional<Error> failure{};
  };
  const auto all = std::make_shared<Gathered>();
  all->responses.resize(requests.size());
  for (std::size_t sent = 0; all->count < requests.size() && !all->failure;) {
    for (; sent < std::min(requests.size(), all->count + kInFlightMax); ++sent) {
      const auto done = [all, sent](Response response) {
        ++all->count;
        if (response) {
          all->responses[sent] = std::move(response).value();
        } else {
          all->failure = std::move(response).error();
        }
      };
      if (name_server.empty()) {
        send(std::move(requests[sent]), done);
      } else {
        send_to(name_server, std::move(requests[sent]), kNameServerTimeout, done);
      }
    }
    TENON_TRY(handle_events(kEventTimeout));
  }
  if (all->failure) {
    return Error{Errc::kNotReady, "the source does not respond: " + all->failure->detail};
  }
  return std::move(all->responses);
}

Source::Response Source::ask(proto::Command request) {
  TENON_TRY(auto responses, ask_all({std::move(request)}));
  return std::move(responses.front());
}

Source::Response Source::ask_name_servers(const proto::Command& request) {
  const std::vector<std::string> all = known_name_servers(options_.namesrv);
  std::string reason;
  for (std::size_t tried = 0; tried < all.size(); ++tried, ++name_server_) {
    const auto response = std::make_shared<std::optional<Response>>();
    send_to(all[name_server_ % all.size()],
            request,
            std::min(options_.timeout, kNameServerTimeout),
            [response](Response got) { response->emplace(std::move(got)); });
    while (!response->has_value()) {
      TENON_TRY(handle_events(kEventTimeout));
    }
    Response& got = **response;
    if (got && proto::cause_of(got.value()) != proto::RemarkKind::kNameServerNotReady) {
      responsive_ = all[name_server_ % all.size()];
      return std::move(got);
    }
    reason = got ? got.value().remark : got.error().detail;
  }
  return Error{Errc::kNotReady, "no name server of the source responds: " + reason};
}

Result<std::optional<proto::TopicRoute>> Source::route(const std::string& topic) {
  proto::Command request{.code = proto::RequestCode::kGetRouteinfoByTopic};
  TENON_TRY(const auto response, ask_name_servers(request.set("topic", topic)));
  if (response.code == proto::ResponseCode::kTopicNotExist) {
    return std::optional<proto::TopicRoute>();
  }
  if (response.code != 0) {
    return refusal_in(response);
  }
  TENON_TRY(auto found, proto::decode_topic_route(response.body));
  return std::optional(std::move(found));
}

Result<std::map<std::string, proto::TopicRoute>> Source::routes(
    const std::set<std::string>& topics, std::map<std::string, std::string>* denied) {
  std::vector<proto::Command> requests;
  for (const std::string& topic : topics) {
    requests.push_back({.code = proto::RequestCode::kGetRouteinfoByTopic});
    requests.back().set("topic", topic);
  }
  TENON_TRY(const auto responses, gather(std::move(requests), responsive_));
  std::map<std::string, proto::TopicRoute> found;
  auto topic = topics.begin();
  for (const proto::Command& response : responses) {
    if (response.code == 0) {
      TENON_TRY(found[*topic], proto::decode_topic_route(response.body));
    } else if (denied != nullptr && refusal_in(response).code == Errc::kDenied) {
      (*denied)[*topic] = refusal_in(response).detail;
    } else if (response.code != proto::ResponseCode::kTopicNotExist) {
      return refusal_in(response);
    }
    ++topic;
  }
  return found;
}

Result<std::vector<std::string>> Source::topic_names() {
  TENON_TRY(const auto response,
            ask_name_servers({.code = proto::RequestCode::kGetAllTopicListFromNameserver}));
  if (response.code != 0) {
    return refusal_in(response);
  }
  TENON_TRY(auto list, proto::decode_topic_list(response.body));
  return std::move(list.topics);
}

Result<> Source::locate(const std::set<std::string>& topics) {
  TENON_TRY(const auto response,
            ask_name_servers({.code = proto::RequestCode::kGetBrokerClusterInfo}));
  proto::ClusterInfo info;
  if (response.code == 0) {
    TENON_TRY(info, proto::decode_cluster_info(response.body));
  }
  for (auto topic = topics.begin(); response.code != 0 && topic != topics.end(); ++topic) {
    if (topic->find('*') != std::string::npos) {
      return refusal_in(response);
    }
    TENON_TRY(const auto found, route(*topic));
    for (const proto::BrokerData& group : found.value_or(proto::TopicRoute{}).brokers) {
      info.brokers[group.broker_name] = group;
    }
  }
  broker_groups_.clear();
  for (const auto& entry : info.brokers) {
    broker_groups_.insert(entry.first);
  }
  const auto ours = info.brokers.find(broker_);
  has_master_ = ours != info.brokers.end() && ours->second.addrs.contains(0);
  if (!has_master_) {
    ++name_server_;  // Another name server may know the master.
    return ours != info.brokers.end()
               ? Error{Errc::kNotReady, fmt::format("the source's {} has no master", broker_)}
               : Error{Errc::kNotFound,
                       fmt::format("the source runs no broker group {}{}{}",
                                   broker_,
                                   broker_groups_.empty() ? "" : ", only ",
                                   ops::some_names(broker_groups_))};
  }
  cluster_ = ours->second.cluster;
  if (const std::string& found = ours->second.addrs.at(0); found != master_) {
    log_info("mirror", "the source's master is found address={}", quote_if_needed(found));
    if (const std::string old = std::exchange(master_, found); !old.empty()) {
      rpc_->disconnect(old);  // The old master may be frozen, and never respond to the polls.
    }
  }
  return ok();
}

proto::Command offset_request(std::string_view group,
                              std::string_view topic,
                              std::int32_t queue_id) {
  proto::Command request{.code = proto::RequestCode::kQueryConsumerOffset};
  request.set("consumerGroup", group).set("topic", topic).set("queueId", queue_id);
  request.set("setZeroIfNotFound", "false");
  return request;
}

proto::Command pull_request(std::string_view topic,
                            std::uint32_t queue_id,
                            std::int64_t offset,
                            std::int32_t count,
                            std::int64_t commit,
                            std::chrono::milliseconds suspend) {
  constexpr std::int64_t kCommits = 1;
  constexpr std::int64_t kSuspends = 2;
  constexpr std::int64_t kHasSubscription = 4;
  proto::Command request{.code = proto::RequestCode::kPullMessage};
  request.set("consumerGroup", kSourceGroup).set("topic", topic).set("queueId", queue_id);
  request.set("queueOffset", offset).set("maxMsgNums", count);
  const std::int64_t flags = (commit >= 0 ? kCommits : 0) | (suspend.count() > 0 ? kSuspends : 0);
  request.set("sysFlag", kHasSubscription | flags);
  request.set("commitOffset", std::max<std::int64_t>(commit, 0));
  request.set("suspendTimeoutMillis", suspend.count()).set("subscription", "*");
  request.set("subVersion", std::int64_t{0}).set("expressionType", "TAG");
  request.set(proto::kSeekField, "true");  // The mirror checks the offset itself.
  return request;
}

}  // namespace tenon::mirror

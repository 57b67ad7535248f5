#include "client.h"

#include "convert.h"

#include "tenon/base/endian.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/command.h"

#include <fmt/format.h>

#include <utility>

namespace tenon::service_grpc {
namespace {

/// What a request or a topic takes besides its texts, here and in the broker.
constexpr std::size_t kRequestBytes = 1024;
constexpr std::size_t kTopicBytes = 512;
/// A tag of two bytes takes about a hundred in the sets of a subscription.
constexpr std::size_t kExpressionFactor = 32;
constexpr std::size_t kShownBodyMaxBytes = std::size_t{8} << 20;

/// The name in a remoting header. Node.js calls itself HTTP.
std::string language_of(std::string_view word) {
  return std::string(word == "HTTP" ? "NODE_JS" : to_string(proto::language_from_name(word)));
}

}  // namespace

void write(Call& call, const google::protobuf::MessageLite& message) {
  if (call.is_open()) {
    static_cast<void>(
        message.SerializeWithCachedSizesToArray(call.add_message(message.ByteSizeLong())));
  }
}

void end_if_unauthorized(Call& stream, const Command& response) {
  if (const Status status = status_of(response.code, response.remark);
      status.code == pb::UNAUTHORIZED) {
    pb::StatusResponse last;
    status.write_to(*last.mutable_status());
    write(stream, last);
    stream.finish(GrpcStatus::kOk);
  }
}

Client::Client(Links& links, const tenon_addr& address, BudgetPtr budget, const Metadata& metadata)
    : all_links_(links),
      address_(address),
      budget_(std::move(budget)),
      id_(metadata.client_id),
      access_key_(metadata.credentials.access_key),
      language_(language_of(metadata.language)),
      charge_(budget_, kBaseBytes + access_key_.size()),
      published_charge_(budget_),
      subscriptions_charge_(budget_) {}

Exchange Client::ask(std::string_view broker_name,
                     Request request,
                     const Credentials& credentials,
                     const BudgetPtr& payer) {
  auto link = links_.find(broker_name);
  if (link == links_.end()) {
    link = links_.emplace(broker_name, nullptr).first;
    charge_.set(charge_.bytes() + (links_.size() > 1 ? kBaseBytes / 2 : 0));
  }
  if (link->second == nullptr) {
    Link::Target target{TENON_CHANNEL_BROKER, std::string(broker_name), address_, language_};
    target.on_request = [weak = weak_from_this()](Link& from, const Command& command) {
      if (const ClientPtr self = weak.lock()) {
        authorize_request(self, from.shared_from_this(), command);
      }
    };
    link->second = std::make_shared<Link>(all_links_, std::move(target));
  }
  if (!credentials.access_key.empty()) {
    request.set("AccessKey", credentials.access_key);
    request.set("SignedText", credentials.date);
    request.set("TextSignature", credentials.signature);
  }
  // The body of a send is charged to its call, but the headers of a call go into each request.
  const std::size_t bytes =
      kRequestBytes + credentials.access_key.size() + credentials.date.size() +
      credentials.signature.size() +
      (request.code == proto::RequestCode::kHeartBeat ? request.body.size() : 0);
  return link->second->ask(std::move(request), Charge(payer != nullptr ? payer : budget_, bytes));
}

void Client::close_links() noexcept {
  for (auto& [name, link] : links_) {
    link.reset();
  }
}

std::vector<std::string> Client::linked_brokers() const {
  std::vector<std::string> names;
  for (const auto& [name, link] : links_) {
    names.push_back(name);
  }
  return names;
}

bool Client::add_published(const std::string& topic) {
  return !published_.contains(topic) && published_.size() < kClientTopicsMax &&
         published_charge_.try_set(published_charge_.bytes() + kTopicBytes) &&
         published_.insert(topic).second;
}

bool Client::add_subscription(const std::string& topic,
                              const pb::FilterExpression& filter,
                              std::int64_t now_ms) {
  const char* const kind = filter.type() == pb::FilterExpression::SQL ? "SQL92" : "TAG";
  const auto known = subscriptions_.find(topic);
  const bool is_new = known == subscriptions_.end();
  if (is_new ? subscriptions_.size() == kClientTopicsMax
             : known->second.sub_string == filter.expression() &&
                   known->second.expression_type == kind) {
    return false;
  }
  auto built = proto::build_subscription(topic, filter.expression(), kind);
  const auto bytes_for = [](const proto::SubscriptionData& data) {
    return kTopicBytes + kExpressionFactor * data.sub_string.size();
  };
  const std::size_t others =
      subscriptions_charge_.bytes() - (is_new ? 0 : bytes_for(known->second));
  if (built.has_error() || !subscriptions_charge_.try_set(others + bytes_for(built.value()))) {
    return false;
  }
  built.value().sub_version = now_ms;
  return subscriptions_.insert_or_assign(topic, std::move(built).value()).second;
}

void Client::forget_published() {
  published_.clear();
  published_charge_.set(0);
}

void Client::forget_subscriptions() {
  subscriptions_.clear();
  subscriptions_charge_.set(0);
}

std::vector<std::string> Client::topics() const {
  std::vector<std::string> names(published_.begin(), published_.end());
  for (const auto& [name, subscription] : subscriptions_) {
    names.push_back(name);
  }
  return names;
}

void Client::attach(const CallPtr& telemetry) {
  if (const CallPtr earlier = this->telemetry(); earlier != nullptr && earlier != telemetry) {
    leases.on_connection_lost(telemetry->metadata().credentials);
  }
  telemetry_ = telemetry;
  // The call is alive whenever this runs.
  telemetry->on_cancel = [weak = weak_from_this(), call = telemetry.get()] {
    if (const ClientPtr self = weak.lock(); self != nullptr && self->telemetry() == nullptr) {
      self->leases.on_connection_lost(call->metadata().credentials);
      self->stop_publishing(call->metadata().credentials);
    }
  };
}

CallPtr Client::telemetry() const {
  CallPtr call = telemetry_.lock();
  return call != nullptr && call->is_open() ? call : nullptr;
}

Request Client::heartbeat() const {
  proto::HeartbeatData beat{.client_id = id_};
  if (telemetry() != nullptr) {
    beat.producer_groups.assign(published_.begin(), published_.end());
  }
  if (!group.empty()) {
    proto::ConsumerData& consumer = beat.consumers.emplace_back();
    const bool simple = type == pb::SIMPLE_CONSUMER || type == pb::LITE_SIMPLE_CONSUMER;
    consumer.group = group;
    consumer.consume_type = simple ? proto::ConsumeType::kActively : proto::ConsumeType::kPassively;
    for (const auto& [name, subscription] : subscriptions_) {
      consumer.subscriptions.push_back(subscription);
    }
  }
  Request request(proto::RequestCode::kHeartBeat);
  request.set("pops", "true");
  request.body = proto::encode(beat);
  return request;
}

void Client::stop_publishing(const Credentials& credentials) {
  if (published_.empty()) {
    return;
  }
  for (const std::string& broker_name : linked_brokers()) {
    for (const std::string& topic : published_) {
      Request request(proto::RequestCode::kUnregisterClient);
      request.set("clientID", id_).set("producerGroup", topic);
      ask(broker_name, std::move(request), credentials);
    }
    ask(broker_name, heartbeat(), credentials);  // the last one is repeated to a new master
  }
}

/// The broker goes by the last heartbeat, whose credentials may be newer than those of the stream.
Detached Client::authorize_request(ClientPtr self, std::shared_ptr<Link> link, Command request) {
  CallPtr stream = self->telemetry();
  if (stream != nullptr && !request.body.empty() && !self->access_key_.empty() &&
      stream->budget()->has_room_for_message(request.body.size())) {
    const Charge held(stream->budget(), request.body.size());
    const Command judged =
        co_await self->ask(link->broker_name(), self->heartbeat(), stream->metadata().credentials);
    end_if_unauthorized(*stream, judged);
    if (judged.code != proto::ResponseCode::kSuccess || !stream->is_open()) {
      stream.reset();
    }
  }
  self->on_request(*link, request, stream.get());
}

void Client::on_request(Link& link, const Command& request, Call* stream) {
  using Code = proto::RequestCode;
  const bool can_write = stream != nullptr && !request.bodies_dropped &&
                         stream->budget()->has_room_for_message(request.body.size());
  const bool shows_message = request.code == Code::kConsumeMessageDirectly;
  if (request.code == Code::kCheckTransactionState && can_write) {
    check_transaction(link, request, *stream);
  }
  if (request.code == Code::kNotifyUnsubscribeLite && can_write) {
    pb::TelemetryCommand lost;
    lost.mutable_notify_unsubscribe_lite_command()->set_lite_topic(
        std::string(request.field("liteTopic")));
    write(*stream, lost);
  }
  if (request.code != Code::kGetConsumerRunningInfo && !shows_message) {
    return;  // the others are one-way
  }
  // The nonce tells where the answer belongs.
  const std::string nonce = fmt::format("{} {}", request.id, link.broker_name());
  pb::TelemetryCommand command;
  if (!shows_message && (!can_write || request.field("jstackEnable") != "true")) {
    link.respond(request.id, proto::ResponseCode::kSuccess, {}, running_info(nullptr));
  } else if (!shows_message) {
    command.mutable_print_thread_stack_trace_command()->set_nonce(nonce);
    write(*stream, command);
  } else if (const auto record = proto::decode_message(as_bytes(request.body));
             record && can_write) {
    pb::TelemetryCommand::Verify& verify = *command.mutable_verify_message_command();
    verify.set_nonce(nonce);
    to_message(record.value(), kShownBodyMaxBytes, *verify.mutable_message());
    write(*stream, command);
  } else {
    link.respond(
        request.id, proto::ResponseCode::kSystemError, "the gRPC client takes no commands", {});
  }
}

void Client::check_transaction(const Link& link, const Command& request, Call& stream) {
  const auto record = proto::decode_message(as_bytes(request.body));
  if (record.has_error()) {
    return;
  }
  pb::TelemetryCommand command;
  auto& recover = *command.mutable_recover_orphaned_transaction_command();
  to_message(record.value(), kShownBodyMaxBytes, *recover.mutable_message());
  recover.set_transaction_id(to_string(TransactionId{link.broker_name(),
                                                     request.number("tranStateTableOffset"),
                                                     request.number("commitLogOffset")}));
  write(stream, command);
}

void Client::relay_response(const pb::TelemetryCommand& answer) {
  const bool is_stack = answer.has_thread_stack_trace();
  const std::string_view nonce =
      is_stack ? answer.thread_stack_trace().nonce() : answer.verify_message_result().nonce();
  const std::size_t blank = nonce.find(' ');
  const auto id = proto::parse_int(nonce.substr(0, blank));
  const auto link = links_.find(nonce.substr(blank + 1));
  if (!id || link == links_.end() || link->second == nullptr) {
    return;
  }
  const pb::Code code = answer.status().code();
  if (is_stack) {
    const std::string* stack =
        code == pb::OK ? &answer.thread_stack_trace().thread_stack_trace() : nullptr;
    link->second->respond(*id, proto::ResponseCode::kSuccess, {}, running_info(stack));
  } else if (code == pb::OK || code == pb::FAILED_TO_CONSUME_MESSAGE) {
    const proto::ConsumeMessageDirectlyResult result{
        .result = code == pb::OK ? proto::ConsumeResult::kSuccess : proto::ConsumeResult::kLater};
    link->second->respond(*id, proto::ResponseCode::kSuccess, {}, proto::encode(result));
  } else {
    const std::string remark =
        fmt::format("the gRPC client has refused the message with code {}", static_cast<int>(code));
    link->second->respond(*id, proto::ResponseCode::kSystemError, remark, {});
  }
}

std::string Client::running_info(const std::string* stack) const {
  proto::ConsumerRunningInfo info;
  const bool simple = type == pb::SIMPLE_CONSUMER || type == pb::LITE_SIMPLE_CONSUMER;
  info.properties = {{"PROP_CONSUME_TYPE", simple ? "CONSUME_ACTIVELY" : "CONSUME_PASSIVELY"},
                     {"consumerGroup", group},
                     {"protocol", "gRPC"}};
  for (const auto& [name, subscription] : subscriptions_) {
    info.subscriptions.push_back(subscription);
  }
  if (stack != nullptr) {
    info.jstack = *stack;
  }
  return proto::encode(info);
}

}  // namespace tenon::service_grpc

#include "messaging.h"

#include "calls.h"
#include "client_table.h"

#include "tenon/proto/command.h"

#include <fmt/format.h>

#include <array>
#include <atomic>
#include <span>
#include <type_traits>
#include <utility>

namespace tenon::service_grpc {
namespace {

/// Behind a proxy, the heartbeats of a producer may take another node than its stream.
constexpr std::int64_t kOwnHeartbeatMs = 30'000;
constexpr std::int64_t kWarningPauseMs = 10'000;

class Metrics {
 public:
  explicit Metrics(const plugin::Host& host)
      : host_(host),
        connections_(gauge("grpc_connections")),
        calls_(gauge("grpc_open_calls")),
        memory_(gauge("grpc_memory_bytes")),
        dropped_(counter("grpc_connections_dropped", {})) {}

  void count_call(Method method, pb::Code code) {
    std::uint64_t*& cell = outcomes_[{method, code}];
    if (cell == nullptr) {
      const std::array<tenon_kv, 2> labels{
          {{plugin::str("method"), plugin::str(to_string(method))},
           {plugin::str("status"), plugin::str(pb::Code_Name(code))}}};
      cell = counter("grpc_calls", labels);
    }
    add_one(cell);
  }
  void count_dropped() { add_one(dropped_); }
  void set(const Load& load) {
    store(connections_, load.connections);
    store(calls_, load.calls);
    store(memory_, load.memory_bytes);
  }

 private:
  static void add_one(std::uint64_t* cell) {
    std::atomic_ref(*cell).fetch_add(1, std::memory_order_relaxed);
  }
  static void store(std::int64_t* cell, std::size_t value) {
    std::atomic_ref(*cell).store(static_cast<std::int64_t>(value), std::memory_order_relaxed);
  }
  std::uint64_t* counter(std::string_view name, std::span<const tenon_kv> labels) const {
    std::uint64_t* cell = nullptr;
    plugin::ErrorText error;
    error.check(host_.metrics.counter(
        host_.ctx(), plugin::str(name), labels.data(), labels.size(), &cell, error.raw()));
    return cell;
  }
  std::int64_t* gauge(std::string_view name) const {
    std::int64_t* cell = nullptr;
    plugin::ErrorText error;
    error.check(
        host_.metrics.gauge(host_.ctx(), plugin::str(name), nullptr, 0, &cell, error.raw()));
    return cell;
  }

  const plugin::Host& host_;
  std::int64_t* const connections_;
  std::int64_t* const calls_;
  std::int64_t* const memory_;
  std::uint64_t* const dropped_;
  std::map<std::pair<Method, pb::Code>, std::uint64_t*> outcomes_{};
};

/// Ends a call with a response that has only a status.
void reject(Metrics& metrics, Call& call, const Status& status) {
  const Method method = call.metadata().method;
  if (method > Method::kUnknown) {
    return call.finish(GrpcStatus::kResourceExhausted, status.text);
  }
  metrics.count_call(method, status.code);
  pb::StatusResponse response;
  status.write_to(*response.mutable_status());
  write(call, response);
  if (method != Method::kTelemetry || status.code == pb::UNAUTHORIZED ||
      status.code == pb::CLIENT_ID_REQUIRED) {
    call.finish(GrpcStatus::kOk);
  } else {  // clients ignore the status of a command, but log that of the stream
    const bool is_clients_fault = status.code < pb::INTERNAL_SERVER_ERROR;
    call.finish(is_clients_fault ? GrpcStatus::kInvalidArgument : GrpcStatus::kInternal,
                status.text);
  }
}

template <class In, class Out>
using MethodOf = Task<Status> (*)(Context&, const Caller&, In&, Out&);

/// @param bytes  valid until the first suspension
template <class In, class Out>
Detached serve(Context& context,
               Metrics& metrics,
               MethodOf<In, Out> method,
               Caller caller,
               std::string_view bytes,
               Charge held) {
  constexpr bool kIsTelemetry = std::is_same_v<In, pb::TelemetryCommand>;
  constexpr bool kStreams = kIsTelemetry || std::is_same_v<In, pb::ReceiveMessageRequest>;
  Call& call = *caller.call;
  CallArena arena;
  In& request = arena.make<In>();
  Out& response = arena.make<Out>();
  Status status;
  try {
    if (!request.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      status = {pb::BAD_REQUEST, "the request cannot be parsed"};
    } else if (arena.grown_bytes() > 0 && !call.budget()->has_room_for_message(
                                              held.bytes() + arena.grown_bytes(), held.bytes())) {
      status = memory_is_full(*caller.call->budget());
    } else {
      held.set(held.bytes() + arena.grown_bytes());
      status = co_await method(context, caller, request, response);
    }
    if (!kStreams) {
      status.write_to(*response.mutable_status());
      write(call, response);
    }
  } catch (const std::exception& e) {
    log_error("grpc", "a call has failed reason=\"{}\"", e.what());
    reject(metrics, call, {pb::INTERNAL_SERVER_ERROR, e.what()});
    co_return;
  }
  if (kStreams && status.failed()) {
    reject(metrics, call, status);
    co_return;
  }
  metrics.count_call(call.metadata().method, status.code);
  if (!kIsTelemetry) {
    call.finish(GrpcStatus::kOk);
  }
}

Detached announce_for_stream(Context& context, Caller caller) {
  const Command joined = co_await announce(context, caller);
  end_if_unauthorized(*caller.call, joined);
}

/// The clients of one connection. Some libraries, and proxies, send several through one.
class Peer final : public CallHandler {
 public:
  Peer(Context& context,
       Metrics& metrics,
       ClientTable& table,
       const tenon_addr& address,
       BudgetPtr budget)
      : context_(context),
        metrics_(metrics),
        table_(table),
        address_(address),
        budget_(std::move(budget)) {}
  Peer(const Peer&) = delete;
  Peer& operator=(const Peer&) = delete;
  ~Peer() override {
    for (const auto& [key, client] : clients_) {
      table_.leave(address_, *client);
    }
  }

  void on_request(const CallPtr& call, std::string_view request, Charge charge) override {
    const Metadata& metadata = call->metadata();
    if (metadata.method > Method::kUnknown) {
      context_.standard.serve(call, request);
    } else if (metadata.client_id.empty() || metadata.client_id.size() > kClientIdMaxBytes) {
      reject(metrics_,
             *call,
             {pb::CLIENT_ID_REQUIRED, "the header x-mq-client-id must have 1 to 255 bytes"});
    } else if (request.size() > kRequestMaxBytes &&
               bytes_beside_bodies(request) > kRequestMaxBytes) {
      reject(metrics_, *call, request_too_large());
    } else if (ClientPtr client = client_of(*call)) {
      client->called_ms = mono_ms();
      dispatch({std::move(client), call}, request, std::move(charge));
    } else {
      reject(metrics_, *call, memory_is_full(*budget_));
    }
  }

  void on_limit_exceeded(Call& call, Limit limit) override {
    if (limit == Limit::kHeaders) {
      reject(metrics_,
             call,
             {pb::REQUEST_HEADER_FIELDS_TOO_LARGE,
              fmt::format("the headers have more than {} bytes", kHeaderMaxBytes)});
    } else if (limit == Limit::kMemory) {
      reject(metrics_, call, memory_is_full(*budget_));
    } else if (call.metadata().method == Method::kSendMessage) {
      reject(metrics_,
             call,
             {pb::MESSAGE_BODY_TOO_LARGE,
              fmt::format("the message bodies of the request have more than {} bytes",
                          context_.limits.body_max_bytes)});
    } else {
      reject(metrics_, call, request_too_large());
    }
  }

  std::size_t send_max_bytes() const override {
    return context_.limits.body_max_bytes + kRequestMaxBytes;
  }

  void tick(std::int64_t now_ms) override {
    std::erase_if(clients_, [this, now_ms](const auto& entry) {
      const ClientPtr& client = entry.second;
      const CallPtr stream = client->telemetry();
      if (stream != nullptr && client->group.empty() &&
          now_ms - client->announced_ms > kOwnHeartbeatMs) {
        announce_for_stream(context_, {client, stream});
      }
      const bool idle = stream == nullptr && now_ms - client->called_ms > kClientIdleMs;
      if (idle) {
        table_.leave(address_, *client);
      }
      return idle;
    });
  }

 private:
  static Status request_too_large() {
    return {
        pb::PAYLOAD_TOO_LARGE,
        fmt::format("the request has more than {} bytes besides message bodies", kRequestMaxBytes)};
  }

  /// @return null if there is no memory for a new one
  ClientPtr client_of(const Call& call) {
    const Metadata& metadata = call.metadata();
    const auto found = clients_.find({metadata.client_id, metadata.credentials.access_key});
    if (found != clients_.end()) {
      return found->second;
    }
    ClientPtr client = table_.join(address_, call);
    if (client != nullptr) {
      clients_.emplace(Key(client->id(), client->access_key()), client);
    }
    return client;
  }

  void dispatch(Caller caller, std::string_view request, Charge charge) {
    const auto run = [&](auto method) {
      serve(context_, metrics_, method, std::move(caller), request, std::move(charge));
    };
    switch (caller.call->metadata().method) {
      case Method::kSendMessage:
        return run(send_message);
      case Method::kReceiveMessage:
        return run(receive_message);
      case Method::kAckMessage:
        return run(ack_message);
      case Method::kChangeInvisibleDuration:
        return run(change_invisible_duration);
      case Method::kForwardMessageToDeadLetterQueue:
        return run(forward_to_dead_letters);
      case Method::kEndTransaction:
        return run(end_transaction);
      case Method::kRecallMessage:
        return run(recall_message);
      case Method::kQueryRoute:
        return run(query_route);
      case Method::kQueryAssignment:
        return run(query_assignment);
      case Method::kHeartbeat:
        return run(heartbeat);
      case Method::kTelemetry:
        return run(telemetry);
      case Method::kNotifyClientTermination:
        return run(notify_termination);
      case Method::kSyncLiteSubscription:
        return run(sync_lite_subscription);
      case Method::kUnknown:  // these have been answered
      case Method::kHealthCheck:
      case Method::kHealthWatch:
      case Method::kReflection:
        return;
    }
  }

  using Key = std::pair<std::string_view, std::string_view>;  ///< the client's id and access key

  Context& context_;
  Metrics& metrics_;
  ClientTable& table_;
  const tenon_addr address_;
  const BudgetPtr budget_;
  std::map<Key, ClientPtr> clients_{};
};

class Messaging final : public Frontend {
 public:
  Messaging(const plugin::Host& host, const BrokerApi& api, Server& server)
      : api_(api),
        metrics_(host),
        links_(api.channels, host.ctx(), server),
        context_{host, server, Catalog(links_, broker_settings(host, api)["broker"])} {
    read_settings();
  }

  std::unique_ptr<CallHandler> connect(const tenon_addr& peer, BudgetPtr budget) override {
    // The port is open while the store recovers.
    broker_serves_ = broker_serves_ || Link(links_, {.client = peer}).open().empty();
    if (!broker_serves_) {
      return nullptr;
    }
    return std::make_unique<Peer>(context_, metrics_, clients_, peer, std::move(budget));
  }

  void on_dropped(std::string_view peer, std::string_view reason) override {
    metrics_.count_dropped();
    if (const std::int64_t now_ms = mono_ms(); now_ms < quiet_until_ms_) {
      ++unlogged_;
    } else {
      quiet_until_ms_ = now_ms + kWarningPauseMs;
      context_.host.warn("gRPC connection closed",
                         {{"peer", peer},
                          {"reason", reason},
                          {"unlogged", std::to_string(std::exchange(unlogged_, 0))}});
    }
  }

  bool flush() override { return links_.flush(); }

  void tick(std::int64_t now_ms, const Load& load) override {
    metrics_.set(load);
    links_.tick(now_ms);
    clients_.tick(now_ms);
    context_.catalog.tick(now_ms);
    read_settings();  // they can change while the broker runs
  }

  void stop() override { links_.stop(); }

 private:
  void read_settings() {
    auto settings = broker_settings(context_.host, api_);
    const auto number = [&settings](const char* key) {
      return proto::parse_long(settings[key]).value_or(0);
    };
    context_.limits = {static_cast<std::size_t>(number("message_max_bytes")),
                       number("delay_max_ms")};
    context_.standard.tick(settings.contains("stopping"));
  }

  const BrokerApi& api_;
  Metrics metrics_;
  Links links_;
  ClientTable clients_{links_};
  Context context_;
  bool broker_serves_ = false;
  std::int64_t quiet_until_ms_ = 0;
  std::uint64_t unlogged_ = 0;
};

}  // namespace

Status memory_is_full(const Budget& budget) {
  return {pb::TOO_MANY_REQUESTS,
          fmt::format("too many requests or unread responses: all connections together may hold {} "
                      "MiB (max_memory), and one a quarter of that",
                      budget.pool().max_bytes >> 20u)};
}

std::map<std::string, std::string> broker_settings(const plugin::Host& host, const BrokerApi& api) {
  using Settings = std::map<std::string, std::string>;
  Settings settings;
  const auto put = [](void* ctx, const tenon_kv* pairs, std::size_t n) noexcept {
    for (const tenon_kv& pair : std::span(pairs, n)) {
      static_cast<Settings*>(ctx)->emplace(plugin::text(pair.key), plugin::text(pair.value));
    }
  };
  const tenon_sink sink{sizeof sink, 0, &settings, put};
  api.broker.settings(host.ctx(), &sink);
  return settings;
}

std::unique_ptr<Frontend> make_messaging(const plugin::Host& host,
                                         const BrokerApi& api,
                                         Server& server) {
  return std::make_unique<Messaging>(host, api, server);
}

}  // namespace tenon::service_grpc

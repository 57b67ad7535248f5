#include "move_target.h"

#include "tenon/proto/bodies.h"
#include "tenon/proto/moving.h"
#include "tenon/record/convert.h"

#include <map>
#include <span>
#include <string>

namespace tenon::feature {
namespace {

using ResponsePairs = std::map<std::string, std::string>;

/// `call` gets a sink and an error buffer. The result has what it has put into the sink.
template <class Call>
Result<ResponsePairs> response_of(const Call& call) {
  ResponsePairs pairs;
  const auto put = [](void* ctx, const tenon_kv* kv, std::size_t n) noexcept {
    for (const auto& [key, value] : std::span(kv, n)) {
      static_cast<ResponsePairs*>(ctx)->emplace(plugin::text(key), plugin::text(value));
    }
  };
  const tenon_sink sink{sizeof sink, 0, &pairs, put};
  plugin::ErrorText error;
  if (call(&sink, error.raw()) < 0) {
    return Error{Errc::kNotReady, std::string(error.text())};
  }
  return pairs;
}

/// Each broker group registers a topic of its own name.
Result<std::string> master_of(const tenon_host_feature& api, std::string_view target) {
  TENON_TRY(auto response, response_of([&](const tenon_sink* out, tenon_error* err) {
              return api.topic_route(api.ctx, plugin::str(target), out, err);
            }));
  TENON_TRY(const auto route, proto::decode_topic_route(response[":body"]));
  for (const proto::BrokerData& group : route.brokers) {
    if (group.broker_name == target && group.addrs.contains(0)) {
      return group.addrs.at(0);
    }
  }
  return Error{Errc::kNotReady, "it has no master"};
}

}  // namespace

Result<> send_to_target(const Broker& broker, std::string_view target, std::string_view records) {
  constexpr std::uint32_t kTimeoutMs = 5000;  // resign() waits for this call.
  const tenon_host_feature& api = broker.api();
  TENON_TRY(const std::string address, master_of(api, target));
  tenon_invoke request{};
  request.size = sizeof request;
  request.code = proto::MoveCode::kAccept;
  request.address = plugin::str(address);
  request.timeout_ms = kTimeoutMs;
  request.body = record::bytes_of(records);
  std::int32_t code = 0;
  TENON_TRY(auto response, response_of([&](const tenon_sink* out, tenon_error* err) {
              return api.invoke(api.ctx, &request, &code, out, err);
            }));
  if (code != 0 || !response.contains("accepted")) {
    return Error{Errc::kNotReady, response[":remark"]};
  }
  return response.contains("rejected") ? Result<>(Error{Errc::kConflict, response["rejected"]})
                                       : ok();
}

}  // namespace tenon::feature

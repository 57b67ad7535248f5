// Health checks and the list of services. They need no account and no client id.
#include "calls.h"

#include <algorithm>

namespace tenon::service_grpc {
namespace {

constexpr std::array<const char*, 4> kServiceNames{"apache.rocketmq.v2.MessagingService",
                                                   "grpc.health.v1.Health",
                                                   "grpc.reflection.v1.ServerReflection",
                                                   "grpc.reflection.v1alpha.ServerReflection"};

/// A node that does not serve takes no call at all.
void report_health(Call& call, const std::string& service) {
  const bool known = service.empty() || std::ranges::count(kServiceNames, service) > 0;
  const bool watches = call.metadata().method == Method::kHealthWatch;
  if (!known && !watches) {
    return call.finish(GrpcStatus::kNotFound, "there is no such service");
  }
  pb::HealthResponse response;
  response.set_state(known ? pb::HealthResponse::SERVING : pb::HealthResponse::SERVICE_UNKNOWN);
  write(call, response);
  if (!watches) {
    call.finish(GrpcStatus::kOk);
  }
}

void reflect(Call& call, const pb::ReflectionRequest& request) {
  pb::ReflectionResponse response;
  *response.mutable_request() = request;
  if (request.has_list_services()) {
    for (const char* name : kServiceNames) {
      response.mutable_list()->add_services()->set_name(name);
    }
  } else {
    response.mutable_failure()->set_code(static_cast<int>(GrpcStatus::kNotFound));
    response.mutable_failure()->set_text(
        "this server only lists its services; give the tool their .proto files");
  }
  write(call, response);
}

}  // namespace

void serve_standard_call(Call& call, std::string_view request) {
  const bool reflects = call.metadata().method == Method::kReflection;
  const auto size = static_cast<int>(request.size());
  if (pb::ReflectionRequest asked; reflects && asked.ParseFromArray(request.data(), size)) {
    reflect(call, asked);
  } else if (pb::ServiceName service; !reflects && service.ParseFromArray(request.data(), size)) {
    report_health(call, service.name());
  } else {
    call.finish(GrpcStatus::kInvalidArgument, "the request cannot be parsed");
  }
}

}  // namespace tenon::service_grpc

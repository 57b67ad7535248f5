#include "standard_calls.h"

#include "client.h"

#include "tenon/base/check.h"

#include <algorithm>

#include <descriptors.pb.h>

namespace tenon::service_grpc {

StandardServices::StandardServices() {
  const bool parsed = descriptors_.ParseFromArray(pb::kDescriptors, sizeof pb::kDescriptors);
  TENON_CHECK(parsed, "the built-in descriptors are damaged");
  for (const File& file : descriptors_.files()) {
    for (const auto& service : file.services()) {
      services_.push_back(file.package() + "." + service.name());
    }
  }
  health_.set_status(pb::HealthCheckResponse::SERVING);  // a node that starts takes no call at all
}

void StandardServices::serve(const CallPtr& call, std::string_view request) {
  const bool reflects = call->metadata().method == Method::kReflection;
  const auto size = static_cast<int>(request.size());
  if (pb::ServerReflectionRequest asked; reflects && asked.ParseFromArray(request.data(), size)) {
    reflect(*call, asked);
  } else if (pb::HealthCheckRequest check;
             !reflects && check.ParseFromArray(request.data(), size)) {
    report_health(call, check.service());
  } else {
    call->finish(GrpcStatus::kInvalidArgument, "the request cannot be parsed");
  }
}

void StandardServices::tick(bool broker_is_stopping) {
  std::erase_if(watchers_, [](const auto& watcher) { return watcher.expired(); });
  if (broker_is_stopping && health_.status() == pb::HealthCheckResponse::SERVING) {
    health_.set_status(pb::HealthCheckResponse::NOT_SERVING);
    for (const auto& watcher : watchers_) {
      if (const CallPtr call = watcher.lock()) {
        write(*call, health_);
      }
    }
  }
}

void StandardServices::report_health(const CallPtr& call, const std::string& service) {
  const bool watches = call->metadata().method == Method::kHealthWatch;
  if (service.empty() || std::ranges::count(services_, service) > 0) {
    write(*call, health_);
    watches ? watchers_.push_back(call) : call->finish(GrpcStatus::kOk);
  } else if (watches) {
    pb::HealthCheckResponse unknown;
    unknown.set_status(pb::HealthCheckResponse::SERVICE_UNKNOWN);
    write(*call, unknown);
  } else {
    call->finish(GrpcStatus::kNotFound, "there is no such service");
  }
}

void StandardServices::reflect(Call& call, const pb::ServerReflectionRequest& request) const {
  pb::ServerReflectionResponse response;
  *response.mutable_original_request() = request;
  const File* const file = request.has_file_by_filename()
                               ? file_named(request.file_by_filename())
                               : file_with(request.file_containing_symbol());
  if (request.has_list_services()) {
    for (const std::string& name : services_) {
      response.mutable_list_services_response()->add_service()->set_name(name);
    }
  } else if (file != nullptr) {
    auto& files = *response.mutable_file_descriptor_response();
    files.add_file_descriptor_proto(file->SerializeAsString());
    for (const File& other : descriptors_.files()) {
      if (std::count(file->dependencies().begin(), file->dependencies().end(), other.name()) > 0) {
        files.add_file_descriptor_proto(other.SerializeAsString());
      }
    }
  } else if (const auto& type = request.all_extension_numbers_of_type();
             file_with(type) != nullptr) {
    response.mutable_all_extension_numbers_response()->set_base_type_name(type);
  } else {
    response.mutable_error_response()->set_error_code(static_cast<int>(GrpcStatus::kNotFound));
    response.mutable_error_response()->set_error_message("there is no such file or symbol");
  }
  write(call, response);
}

const StandardServices::File* StandardServices::file_named(std::string_view name) const {
  for (const File& file : descriptors_.files()) {
    if (file.name() == name) {
      return &file;
    }
  }
  return nullptr;
}

/// Goes by the outermost name; the tool looks up methods and fields in the file.
const StandardServices::File* StandardServices::file_with(std::string_view symbol) const {
  for (const File& file : descriptors_.files()) {
    if (!symbol.starts_with(file.package() + ".")) {
      continue;
    }
    const std::string_view inner = symbol.substr(file.package().size() + 1);
    const auto matches = [outermost = inner.substr(0, inner.find('.'))](const auto& one) {
      return one.name() == outermost;
    };
    for (const auto* declared : {&file.messages(), &file.enums(), &file.services()}) {
      if (std::any_of(declared->begin(), declared->end(), matches)) {
        return &file;
      }
    }
  }
  return nullptr;
}

}  // namespace tenon::service_grpc

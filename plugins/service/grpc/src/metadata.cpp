#include "metadata.h"

#include <algorithm>
#include <array>
#include <charconv>

namespace tenon::service_grpc {
namespace {

constexpr std::string_view kServicePath = "/apache.rocketmq.v2.MessagingService/";
constexpr std::array<std::string_view, 14> kMethodNames{"SendMessage",
                                                        "ReceiveMessage",
                                                        "AckMessage",
                                                        "ChangeInvisibleDuration",
                                                        "ForwardMessageToDeadLetterQueue",
                                                        "EndTransaction",
                                                        "RecallMessage",
                                                        "QueryRoute",
                                                        "QueryAssignment",
                                                        "Heartbeat",
                                                        "Telemetry",
                                                        "NotifyClientTermination",
                                                        "SyncLiteSubscription",
                                                        "unknown"};
static_assert(kMethodNames.size() == static_cast<std::size_t>(Method::kUnknown) + 1);

Method standard_method_at(std::string_view path) {
  if (path == "/grpc.health.v1.Health/Check") {
    return Method::kHealthCheck;
  }
  if (path == "/grpc.health.v1.Health/Watch") {
    return Method::kHealthWatch;
  }
  const bool reflects = path == "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo" ||
                        path == "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";
  return reflects ? Method::kReflection : Method::kUnknown;
}

Method method_at(std::string_view path) {
  if (!path.starts_with(kServicePath)) {
    return standard_method_at(path);
  }
  const auto found =
      std::find(kMethodNames.begin(), kMethodNames.end() - 1, path.substr(kServicePath.size()));
  return static_cast<Method>(found - kMethodNames.begin());
}

/// Up to eight digits and a unit, rounded up.
std::optional<std::int64_t> parse_timeout_ms(std::string_view text) {
  std::uint32_t digits = 0;
  const char* const end = text.data() + text.size();
  const auto [unit, error] = std::from_chars(text.data(), end, digits);
  if (error != std::errc{} || end - unit != 1) {
    return std::nullopt;
  }
  const std::int64_t n = digits;
  switch (*unit) {
    case 'H':
      return n * 3'600'000;
    case 'M':
      return n * 60'000;
    case 'S':
      return n * 1000;
    case 'm':
      return n;
    case 'u':
      return (n + 999) / 1000;
    case 'n':
      return (n + 999'999) / 1'000'000;
    default:
      return std::nullopt;
  }
}

/// Of "MQv2-HMAC-SHA1 Credential=key/region/service, SignedHeaders=x-mq-date-time, Signature=hex".
std::string_view parameter(std::string_view authorization, std::string_view name_and_sign) {
  for (std::size_t at = authorization.find(' '); at < authorization.size();
       at = authorization.find(',', at)) {
    at = std::min(authorization.find_first_not_of(' ', at + 1), authorization.size());
    if (authorization.substr(at).starts_with(name_and_sign)) {
      const std::string_view rest = authorization.substr(at + name_and_sign.size());
      const std::string_view value = rest.substr(0, rest.find(','));
      return value.substr(0, value.find_last_not_of(' ') + 1);
    }
  }
  return {};
}

}  // namespace

std::string_view to_string(Method method) noexcept {
  return kMethodNames[static_cast<std::size_t>(std::min(method, Method::kUnknown))];
}

void Metadata::add(std::string_view name, std::string_view value) {
  if (name == ":path") {
    method = method_at(value);
  } else if (name == "content-type") {
    is_grpc = value.starts_with("application/grpc");
  } else if (name == "grpc-timeout") {
    timeout_ms = parse_timeout_ms(value);
  } else if (name == "x-mq-client-id") {
    client_id = value;
  } else if (name == "x-mq-language") {
    language = value;
  } else if (name == "x-mq-date-time") {
    credentials.date = value;
  } else if (name == "authorization") {
    const std::string_view scope = parameter(value, "Credential=");
    credentials.access_key = scope.substr(0, scope.find('/'));
    credentials.signature = parameter(value, "Signature=");
  }
}

}  // namespace tenon::service_grpc

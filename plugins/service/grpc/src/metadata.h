// The request headers of a call. Thread: any.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::service_grpc {

enum class Method : std::uint8_t {
  kSendMessage,
  kReceiveMessage,
  kAckMessage,
  kChangeInvisibleDuration,
  kForwardMessageToDeadLetterQueue,
  kEndTransaction,
  kRecallMessage,
  kQueryRoute,
  kQueryAssignment,
  kHeartbeat,
  kTelemetry,
  kNotifyClientTermination,
  kSyncLiteSubscription,
  kUnknown,
  // Of gRPC's standard services.
  kHealthCheck,
  kHealthWatch,
  kReflection
};
constexpr bool streams_requests(Method method) noexcept {
  return method == Method::kTelemetry || method == Method::kReflection;
}
/// "unknown" unless it is one of RocketMQ's.
std::string_view to_string(Method method) noexcept;

/// A client signs only the date. All are empty without an account.
struct Credentials {
  std::string access_key{};
  std::string date{};
  std::string signature{};
};

struct Metadata {
  Method method = Method::kUnknown;
  bool is_grpc = false;  ///< by the content type
  std::optional<std::int64_t> timeout_ms{};
  std::string client_id{};
  std::string language{};
  Credentials credentials{};

  /// Of a header that comes twice the last counts: Go signs a retry again.
  void add(std::string_view name, std::string_view value);
};

}  // namespace tenon::service_grpc

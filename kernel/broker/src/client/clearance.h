// Asks the interceptors which messages the sender of a request may be shown, after the request has
// passed. Thread: any.
#pragma once

#include "tenon/host/interceptors.h"
#include "tenon/proto/command.h"
#include "tenon/proto/message.h"

#include <cstddef>
#include <cstdint>
#include <optional>

namespace tenon::broker {

class Clearance {
 public:
  /// Also of use without interceptors: a reload may add some.
  Clearance(const host::Interceptors& interceptors,
            const proto::CommandView& request,
            const proto::HostAddr& peer)
      : interceptors_(interceptors),
        peer_(peer) {
    // It is kept as long as a producer or a parked pull is, so it must be small.
    const std::size_t fields_max = interceptors.chain() != nullptr ? 32 : 0;
    constexpr std::size_t kFieldBytesMax = 288;
    kept_.code = request.code;
    for (const auto& [key, value] : request.fields) {
      if (kept_.fields.size() < fields_max && key.size() + value.size() <= kFieldBytesMax) {
        kept_.fields.emplace_back(key, value);
      }
    }
  }

  /// @param code  what the interceptors are told in the place of the request's own
  std::optional<host::Refusal> refusal(const proto::MessageView& message,
                                       std::optional<std::int32_t> code = {}) const {
    proto::CommandView request;
    request.code = code.value_or(kept_.code);
    for (const auto& [key, value] : kept_.fields) {
      request.fields.push_back({key, value});
    }
    const auto chain = interceptors_.chain();
    return chain != nullptr ? chain->before_message(request, peer_, message) : std::nullopt;
  }

 private:
  const host::Interceptors& interceptors_;
  proto::HostAddr peer_;
  proto::Command kept_{};
};

}  // namespace tenon::broker

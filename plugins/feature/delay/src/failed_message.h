// Finds the message that a consumer sends back.
#pragma once

#include "tenon/base/result.h"
#include "tenon/feature/exchange.h"
#include "tenon/feature/log.h"

#include <cstdint>
#include <string>

namespace tenon::feature {

/// Owns a copy of a message.
class FailedMessage {
 public:
  FailedMessage() = default;
  FailedMessage(const FailedMessage&) = delete;
  FailedMessage& operator=(const FailedMessage&) = delete;

  /// The position is mostly enough. But several messages of a short batch share one, and release 1.3.0
  /// gives them positions in the next records (tenon/proto/batch_positions.h). The id and the topic in
  /// the request then decide. It fails if they cannot, or if the request may not use the message.
  /// @return an error has the remark of the response, after which the consumer sends the retry itself
  Result<> find(const Log& log, const Request& request, std::int64_t position);
  void keep(const proto::MessageView& m);

  proto::MessageView view{};

 private:
  std::string topic_{};
  std::string properties_{};
  std::string body_{};
};

}  // namespace tenon::feature

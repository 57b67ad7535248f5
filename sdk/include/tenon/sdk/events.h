// What happens in the background of a client, where no call can return it.
#pragma once

#include "tenon/sdk/result.h"

#include <cstdint>
#include <functional>
#include <string>

namespace tenon::sdk {

/// Later versions may add kinds.
enum class EventKind : std::uint8_t {
  kAccessDenied,    ///< a server rejects the credentials, or the account lacks a right
  kServerLost,      ///< a broker or name server does not respond
  kServerBack,      ///< it responds again
  kCommitFailed,    ///< a broker, or the local file, has not stored a consumer's offset
  kRebalanced,      ///< this member has gained or lost queues of the topic
  kMessageGivenUp,  ///< it went to the dead letter queue, or a broadcasting consumer dropped it
  /// A transaction's commit has failed after its send had returned. With `outcome_unknown` a check-back
  /// may still deliver the message; without, the broker has rejected the commit for good.
  kTransactionUnconfirmed,
  kGroupMissing,  ///< a broker lacks the consumer group and does not create it, so it delivers nothing
};

/// Members that do not apply to it are empty.
struct Event {
  EventKind kind = EventKind::kAccessDenied;
  std::string group{};
  std::string topic{};
  std::string message_id{};
  std::string server{};  ///< address or broker name
  Error error{};         ///< the cause; its code is 0 if there is none

  /// One line for people, with all of the above.
  TENON_SDK_API std::string text() const;
};

using EventCallback = std::function<void(const Event&)>;

}  // namespace tenon::sdk

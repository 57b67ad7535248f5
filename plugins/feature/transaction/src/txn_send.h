// The two moments at which a transactional message is routed: its send and its commit.
#pragma once

#include "tenon/feature/broker.h"

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::feature {

/// Whether the properties mark a message as transactional.
bool is_transactional(std::string_view properties) noexcept;

/// As tenon_feature.on_send: a half message is an ordinary put into a topic that nobody consumes.
tenon_status divert_to_half_topic(const Broker& broker,
                                  const tenon_record& send,
                                  tenon_verdict& verdict,
                                  tenon_error* err);

/// What the features behind this one make of a committed message.
struct CommitRoute {
  std::string_view topic{};  ///< empty: it goes to its own topic
  std::int32_t queue_id = 0;
  std::string properties{};  ///< for that topic
};
/// A message that a feature rejects was accepted under other settings, and goes to its own topic.
/// The call fails if a feature fails, or if the message needs one that is not loaded.
Result<CommitRoute> route_commit(const Broker& broker, const proto::MessageRecord& m);

}  // namespace tenon::feature

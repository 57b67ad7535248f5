// Asking the interceptors about a stored message. The router asks them about each request.
#pragma once

#include "client/consumers.h"
#include "log/log.h"
#include "pull/pull_engine.h"
#include "requests/request.h"

#include "tenon/host/interceptors.h"
#include "tenon/proto/message.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace tenon::broker {

/// For a request that names a message only by its position in the log.
/// @return the response if the caller may not use the message. Thread: one that may read the disk
std::optional<Reply> refuse_message(const host::Interceptors& interceptors,
                                    const Log& log,
                                    const Request& request,
                                    std::int64_t phys,
                                    const proto::MessageView& message);

/// For a request that reads `topic`. Null unless there are interceptors and the topic holds messages
/// of others, as retries, dead letters, LMQs and the broker's own topics do.
ClearancePtr clearance_to_read(const host::Interceptors& interceptors,
                               const Request& request,
                               std::string_view topic);

/// Removes the records that must not be shown. @return the response if that was all of them
std::optional<host::Refusal> withhold_records(const ClearancePtr& clearance, std::string& records);

/// Reads for a pull. The group of the tools passes over a message that must not be shown. Any other
/// would lose it by that, so its read ends there. @return the response if the read begins with one
std::optional<host::Refusal> read_cleared(const PullEngine& engine,
                                          PullRead read,
                                          std::string_view group,
                                          const ClearancePtr& clearance,
                                          PullResult& result);

}  // namespace tenon::broker

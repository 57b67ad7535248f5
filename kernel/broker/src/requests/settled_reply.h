// The response to a request for which the broker itself has appended.
#pragma once

#include "log/log.h"
#include "requests/request.h"

#include <cstdint>
#include <string>
#include <utility>

namespace tenon::broker {

/// Lets `reply` leave when the log up to `end` is as safe as a send would be, without holding the
/// thread. If the records may be lost, an error leaves instead.
/// @return what the handler returns
inline Reply when_kept(
    Log& log, const Request& request, std::uint64_t end, Tenure tenure, Reply reply) {
  if (!log.puts_wait() || request.command.is_oneway()) {
    return reply;
  }
  std::string kept;
  write_reply(kept, request.command, reply);
  const char* const why =
      log.commits() ? "not committed by a majority of the group, it may be lost; try again"
                    : "the disk has not confirmed it in time, it may be lost; try again";
  std::string lost;
  write_reply(lost, request.command, Reply::error(proto::ResponseCode::kServiceNotAvailable, why));
  log.when_settled(
      end,
      tenure,
      [connection = request.connection, kept = std::move(kept), lost = std::move(lost)](
          PutOutcome outcome) { connection->send(std::string(is_kept(outcome) ? kept : lost)); });
  return Reply::nothing();
}

}  // namespace tenon::broker

#include "requests/replica.h"

#include "role/role.h"

#include <memory>
#include <utility>

namespace tenon::broker {

std::string not_master_remark(const Role& role) {
  const std::string master = role.master_address();
  return master.empty()
             ? "this broker is a slave and knows no master at the moment; writes go to the master"
             : "this broker is a slave; writes go to the master at " + master;
}

GroupQueue named_group_queue(const proto::CommandView& c) {
  return {c.field("consumerGroup").value_or(""),
          c.field("topic").value_or(""),
          c.field_int("queueId").value_or(0)};
}

Waiters::Done reply_once_committed(const Request& request, Reply reply, const Role& role) {
  return [&role, held = std::make_shared<const HeldRequest>(request), reply = std::move(reply)](
             bool committed) {
    send_reply(held->connection,
               held->command,
               committed ? reply
                         : Reply::error(proto::ResponseCode::kServiceNotAvailable,
                                        not_master_remark(role)));
  };
}

}  // namespace tenon::broker

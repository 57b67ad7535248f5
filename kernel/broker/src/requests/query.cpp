// VIEW_MESSAGE_BY_ID 33, which slaves ask too (spec: broker §15.2).
#include "log/log.h"
#include "log/scoped_hold.h"
#include "requests/handlers.h"
#include "requests/interception.h"
#include "requests/remarks.h"
#include "util/local_address.h"

#include "tenon/proto/message.h"

#include <fmt/format.h>

#include <utility>

namespace tenon::broker {
namespace {

using Code = proto::ResponseCode;

Result<Reply> view_message(const QueryDeps& s, const Request& request) {
  TENON_TRY(const auto offset, need_long(request.command, "offset"));
  tenon_view view{};
  ScopedHold hold;
  const tenon_status status =
      offset < 0 ? tenon_status{TENON_NOT_FOUND}
                 : s.log.message_at(static_cast<std::uint64_t>(offset), &view, &hold.raw);
  if (status == TENON_IO) {
    // Trap: to a slave, code 1 means that the logs differ, and it may cut the only sound copy.
    return Reply::error(
        Code::kServiceNotAvailable,
        fmt::format("the log is damaged or cannot be read at offset {}; see this broker's log",
                    offset));
  }
  if (status < 0 || view.ptr == nullptr) {
    return Reply::error(Code::kSystemError, fmt::format(remark::kViewNotFound, offset));
  }
  const auto message =
      proto::decode_message({reinterpret_cast<const std::byte*>(view.ptr), view.len});
  if (auto refused = refuse_message(s.interceptors,
                                    s.log,
                                    request,
                                    offset,
                                    message ? message.value() : proto::MessageView{})) {
    return std::move(*refused);
  }
  Reply reply;
  reply.body.assign(reinterpret_cast<const char*>(view.ptr), view.len);
  s.advertised.show_records(*request.connection, reply.body);
  return reply;
}

}  // namespace

void add_query_handlers(Handlers& table, const QueryDeps& s) {
  using C = proto::RequestCode;
  table[C::kViewMessageById] = {Run::kLookup, handler(s, view_message), OnReplica::kServe};
}

}  // namespace tenon::broker

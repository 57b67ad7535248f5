// Housekeeping of queues: 306, 316, 329 (spec: broker §15.3; remoting §7.8).
#include "admin/handlers.h"
#include "log/log.h"
#include "retention/retention.h"
#include "role/deletions.h"

#include "tenon/base/log.h"

namespace tenon::broker {
namespace {

Reply delete_expired(const QueueAdminDeps& s) {
  s.retention.trigger();
  return {};
}

Result<Reply> clean_unused(const QueueAdminDeps& s, const Request& /*request*/) {
  // Tools ask every node. The topic table of a replica may be behind its log.
  if (s.log.is_replica()) {
    Reply reply;
    reply.remark = "a replica removes queues only when its master deletes their topic";
    return reply;
  }
  TENON_TRY(const auto dropped, s.deletions.delete_unlisted());
  log_info("broker", "queues of unknown topics removed queues={}", dropped);
  return Reply();
}

}  // namespace

void add_queue_admin_handlers(Handlers& table, const QueueAdminDeps& s) {
  using C = proto::RequestCode;
  table[C::kCleanUnusedTopic] = {Run::kAdmin, handler(s, clean_unused), OnReplica::kServe};
  // A queue ends where the log begins at any time: the storage cuts it when it deletes a file.
  table[C::kCleanExpiredConsumequeue] = {
      Run::kInline, [](const Request&) { return Reply{}; }, OnReplica::kServe};
  table[C::kDeleteExpiredCommitlog] = {Run::kInline, handler(s, delete_expired), OnReplica::kServe};
}

}  // namespace tenon::broker

// Housekeeping of queues: 306, 316, 329 (spec: broker §15.3; remoting §7.8).
#include "admin/handlers.h"
#include "log/log.h"
#include "log/retention.h"
#include "tables/topics.h"

#include "tenon/base/log.h"

#include <set>
#include <string>
#include <vector>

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
  TENON_TRY(const auto dropped, drop_unlisted_topics(s.log, s.topics));
  log_info("broker", "queues of unknown topics removed queues={}", dropped);
  return Reply();
}

}  // namespace

Result<std::uint32_t> drop_unlisted_topics(Log& log, const Topics& topics) {
  const proto::TopicTable table = topics.table();
  const std::set<std::string> system = topics.system_topics();
  std::vector<tenon_str> keep{host::abi_str(proto::kTimerTopic)};
  for (const auto& [topic, config] : table.topics) {
    keep.push_back(host::abi_str(topic));
  }
  for (const std::string& topic : system) {
    keep.push_back(host::abi_str(topic));
  }
  std::uint32_t dropped = 0;
  host::ErrorBuffer error;
  const tenon_status status = log.drop_topics(keep.data(), keep.size(), &dropped, error.raw());
  if (status < 0) {
    return error.make_error(status, "remove the queues of unknown topics");
  }
  return dropped;
}

void add_queue_admin_handlers(Handlers& table, const QueueAdminDeps& s) {
  using C = proto::RequestCode;
  table[C::kCleanUnusedTopic] = {Run::kAdmin, handler(s, clean_unused), OnReplica::kServe};
  // A queue ends where the log begins at any time: the storage cuts it when it deletes a file.
  table[C::kCleanExpiredConsumequeue] = {
      Run::kInline, [](const Request&) { return Reply{}; }, OnReplica::kServe};
  table[C::kDeleteExpiredCommitlog] = {Run::kInline, handler(s, delete_expired), OnReplica::kServe};
}

}  // namespace tenon::broker

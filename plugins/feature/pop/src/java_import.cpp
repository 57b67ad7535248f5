#include "java_import.h"

#include "host_calls.h"
#include "pop_service.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <filesystem>
#include <map>

namespace tenon::pop {
namespace {

constexpr std::int64_t kTimersPerMark = 20'000;

}  // namespace

JavaImport::JavaImport(feature::Broker& broker)
    : broker_(broker),
      marks_(broker.api(), "rocketmq-pop", 3) {}

Result<> JavaImport::check_store() const {
  if (!has_pops_in_rocksdb(broker_)) {
    return ok();
  }
  return Error{
      Errc::kIncompatible,
      fmt::format("{} has unacknowledged POP messages in RocksDB (popConsumerKVServiceInit "
                  "of a 5.x broker), which is not read; start that broker again, stop its "
                  "consumers, run mqadmin exportPopRecord -b ADDRESS, stop it, and remove "
                  "that directory",
                  (broker_.store_root() / "kvStore").string())};
}

Result<> JavaImport::adopt(const feature::Unacknowledged& found, PopService& service) const {
  const tenon_host_feature& api = broker_.api();
  std::map<std::string, std::size_t> by_group;
  for (const auto& [queue, messages] : found.messages()) {
    if (!broker_.has_topic(queue.topic)) {
      continue;
    }
    const std::int64_t committed = api.offset(api.ctx,
                                              plugin::str(queue.group),
                                              plugin::str(queue.topic),
                                              static_cast<std::uint32_t>(queue.id));
    // From the committed offset on everything comes anyway. If RocketMQ was killed before it wrote
    // one, the group must not start at the end of the queue.
    std::vector<Adopted> hidden;
    for (const feature::Unacknowledged::Message& message : messages) {
      if (committed < 0 || message.offset < committed) {
        hidden.push_back({message.offset, message.pop_ms, message.visible_ms, 1});
      }
    }
    if (!hidden.empty() && has_group(broker_, queue.group)) {
      by_group[queue.group] += service.adopt(queue.group, queue.topic, queue.id, hidden);
    }
  }
  std::erase_if(by_group, [](const auto& entry) { return entry.second == 0; });
  for (const auto& [group, count] : by_group) {
    log_info("pop",
             "unacknowledged messages taken over from RocketMQ group={} count={}",
             quote_if_needed(group),
             count);
  }
  return by_group.empty() ? ok() : service.flush();
}

Result<> JavaImport::run(PopService& service) {
  const std::vector<std::string> topics = revive_topics(broker_);
  if (topics.empty()) {
    return ok();
  }
  const std::scoped_lock lock(mutex_);
  feature::ReviveMark from;
  if (const auto last = marks_.start().from) {
    from = {last->values[0], last->values[1], last->values[2]};
  }
  auto scan = scan_revive_log(broker_, topics, from);
  if (scan.has_error()) {
    return Error{
        scan.error().code,
        "RocketMQ's unacknowledged POP messages cannot be taken over: " + scan.error().detail};
  }
  if (scan.value().unreadable > 0) {
    log_error("pop",
              "records of the timer and revive topics are unreadable; if RocketMQ noted popped "
              "messages in them, only a reset of the group's offset brings those back count={}",
              scan.value().unreadable);
  }
  TENON_TRY(adopt(scan.value().found, service));
  tenure_ = broker_.log().tenure();
  offer(scan.value().mark);
  return ok();
}

void JavaImport::offer(const feature::ReviveMark& mark) {
  if (const auto end = feature::own_end(broker_.log())) {
    marks_.offer({*end, {mark.pop_ms, mark.timer_offset, mark.read_ms}});
  }
  mark_ = mark;
}

void JavaImport::advance_mark() {
  const std::unique_lock lock(mutex_, std::try_to_lock);
  const feature::Log& log = broker_.log();
  if (!lock || tenure_ != log.tenure() || !log.writable()) {
    return;
  }
  const std::int64_t end = log.bounds(log.find_queue(proto::kTimerTopic, 0)).max_offset;
  if (end - mark_.timer_offset >= kTimersPerMark) {
    offer({mark_.pop_ms, end, broker_.wall_ms()});
  }
}

}  // namespace tenon::pop

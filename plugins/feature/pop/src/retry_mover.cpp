#include "retry_mover.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/feature/own_retention.h"
#include "tenon/feature/put.h"
#include "tenon/plugin/views.hpp"
#include "tenon/proto/offset_key.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>

namespace tenon::pop {
namespace {

constexpr std::chrono::seconds kMoveRetriesEvery{1};
constexpr std::chrono::seconds kIdleMoverPause{3600};
constexpr std::size_t kRetriesPerRead = 32;

std::string pull_retry_topic(std::string_view group) {
  return std::string(proto::kRetryPrefix).append(group);
}

tenon_queue retry_queue(const feature::Log& log, std::string_view topic, std::int32_t queue_id) {
  return log.find_queue(topic, static_cast<std::uint32_t>(queue_id));
}

}  // namespace

void RetryMover::start() {
  worker_.start("pop-retries", [this] { run(); });
}

void RetryMover::note(std::string_view topic) {
  if (topic.starts_with(proto::kRetryPrefix)) {
    const std::scoped_lock lock(mutex_);
    if (!noted_.contains(topic)) {
      noted_.emplace(topic);
    }
    if (std::exchange(idle_, false)) {
      worker_.wake();
    }
  }
}

void RetryMover::run() {
  feature::visit_settings(
      broker_, TENON_CONFIG_TOPIC, {}, [this](std::string_view name, auto) { note(name); });
  std::set<std::string, std::less<>> unread;
  const auto pause = [&] {
    const std::scoped_lock lock(mutex_);
    idle_ = unread.empty() && noted_.empty();
    return idle_ ? kIdleMoverPause : kMoveRetriesEvery;
  };
  while (worker_.sleep(pause())) {
    try {
      {
        const std::scoped_lock lock(mutex_);
        unread.merge(std::exchange(noted_, {}));
      }
      std::erase_if(unread, [this](const std::string& topic) { return !visit(topic); });
    } catch (const std::exception& e) {
      log_error("broker", "retries cannot be moved now reason=\"{}\"", e.what());
    }
  }
}

std::int64_t RetryMover::first_unread(std::string_view retry_topic, std::int32_t queue_id) const {
  const tenon_host_feature& api = broker_.api();
  const feature::Log& log = broker_.log();
  return std::max(api.offset(api.ctx,
                             plugin::str(proto::group_of_failed(retry_topic)),
                             plugin::str(retry_topic),
                             static_cast<std::uint32_t>(queue_id)),
                  log.group_bounds(retry_queue(log, retry_topic, queue_id)).min_offset);
}

bool RetryMover::visit(const std::string& retry_topic) {
  const feature::Log& log = broker_.log();
  const auto settings = service_.catalog().topic(retry_topic);
  bool left = false;
  for (std::int32_t id = 0; settings != nullptr && id < settings->read_queues; ++id) {
    if (first_unread(retry_topic, id) < log.bounds(retry_queue(log, retry_topic, id)).max_offset) {
      const auto move = settings->readable && log.writable() ? plan(retry_topic) : std::nullopt;
      left = !move || !move_queue(*move, id) || left;
    }
  }
  return left;
}

bool RetryMover::is_subscribed(std::string_view group, std::string_view topic) const {
  std::string key;
  proto::assign_offset_key(key, topic, group);
  bool any = false;
  feature::visit_settings(broker_, TENON_CONFIG_FILTERS, key, [&any](auto, auto) { any = true; });
  return any;
}

std::set<std::string> RetryMover::popped_topics(std::string_view group) const {
  std::set<std::string> topics;
  service_.read(group, [&](Core& core, LiteSubscribers& /*lite*/) {
    const auto& by_group = core.ledger->filters();
    const auto is_live = [now_ms = mono_ms_of(broker_)](const MemberFilter& filter) {
      return filter.is_live(now_ms);
    };
    if (const auto of_group = by_group.find(group); of_group != by_group.end()) {
      for (const auto& [topic, filters] : of_group->second) {
        if (std::ranges::any_of(filters, is_live)) {
          topics.insert(topic);
        }
      }
    }
  });
  return topics;
}

/// Whether a member subscribes %RETRY%group decides the direction, so no retry goes to and fro.
std::optional<RetryMover::Move> RetryMover::plan(const std::string& retry_topic) const {
  const std::string group(proto::group_of_failed(retry_topic));
  const std::string of_pulls = pull_retry_topic(group);
  const std::set<std::string> popped = popped_topics(group);
  const bool is_pulled = is_subscribed(group, of_pulls) || popped.contains(of_pulls);
  if (retry_topic == of_pulls) {
    return is_pulled || popped.empty()
               ? std::nullopt
               : std::optional(Move{retry_topic, group, *popped.begin(), true});
  }
  const std::string topic = place_of(group, retry_topic, 0).topic;
  return is_pulled && !popped.contains(topic) && is_subscribed(group, topic)
             ? std::optional(Move{retry_topic, group, topic, false})
             : std::nullopt;
}

/// The offset moves when the copies are safe, so a failure only repeats retries.
bool RetryMover::move_queue(const Move& move, std::int32_t queue_id) {
  const feature::Log& log = broker_.log();
  QueueRead read{.queue = retry_queue(log, move.from, queue_id),
                 .queue_id = queue_id,
                 .offset = first_unread(move.from, queue_id),
                 .count_max = kRetriesPerRead};
  while (worker_.running() && read.offset < log.bounds(read.queue).max_offset) {
    std::optional<std::int64_t> failed;
    std::uint64_t end = 0;
    const ReadResult result = read_queue(broker_, read, [&](const Stored& record) {
      if (failed) {
        return;
      }
      const tenon_append_result put = copy(move, record.message);
      failed = put.status < 0 ? std::optional(record.offset) : std::nullopt;
      end = put.status < 0 ? end : std::max(end, put.phys + put.bytes);
    });
    const std::int64_t next = failed.value_or(result.next);
    if (next == read.offset || (end != 0 && !log.await_kept(end))) {
      return false;
    }
    broker_.api().commit(broker_.api().ctx,
                         plugin::str(move.group),
                         plugin::str(move.from),
                         static_cast<std::uint32_t>(queue_id),
                         next);
    read.offset = next;
  }
  return true;
}

tenon_append_result RetryMover::copy(const Move& move, const proto::MessageView& retry) {
  const auto named = proto::find_property(retry.properties, proto::prop::kRetryTopic);
  const std::string topic(named.value_or(move.topic));
  std::string properties = proto::without_property(retry.properties, proto::prop::kDelay);
  if (!named) {
    feature::append_if_room(properties, proto::prop::kRetryTopic, topic);
  }
  const std::string target = move.to_pop ? Place{move.group, topic, {Kind::kRetryV2}}.stored_topic()
                                         : pull_retry_topic(move.group);
  proto::MessageRecord m = feature::copy_of(retry);
  m.topic = target;
  m.properties = properties;
  tenon_append_result put{};
  put.status = TENON_INVALID;
  if (record::can_store_topic(target)) {
    put.status = TENON_IO;
    if (broker_.durable_topic(target)) {
      put = feature::put_message(broker_.log(), m, 0, feature::origin_of_failed(retry));
    }
  }
  if (put.status == feature::kOriginEnded) {
    return {};
  }
  if (feature::is_permanent_failure(put.status)) {
    put = {};
    put.status = feature::set_aside(
        broker_, retry, 0, "it is a retry, but too large or its retry topic's name is too long");
  }
  return put;
}

}  // namespace tenon::pop

// Where a queue starts, and how its offset is committed.
#include "client/errors.h"
#include "consumer/consumer_core.h"

#include "tenon/base/log.h"

#include <condition_variable>
#include <set>
#include <utility>

namespace tenon::sdk::detail {
namespace {

constexpr std::chrono::milliseconds kOffsetTimeout{5'000};
constexpr std::chrono::milliseconds kAdminTimeout{6'000};

proto::Command offset_request(proto::RequestCode::Value code,
                              std::string_view group,
                              const Queue& queue) {
  proto::Command c = queue_request(code, queue);
  c.set("consumerGroup", group);
  return c;
}

proto::Command commit_request(std::string_view group, const Queue& queue, std::int64_t offset) {
  proto::Command c = offset_request(proto::RequestCode::kUpdateConsumerOffset, group, queue);
  c.set("commitOffset", offset);
  return c;
}

bool is_retry_topic(std::string_view topic) noexcept {
  return topic.starts_with("%RETRY%");
}

Error no_address_of(const Queue& queue) {
  return make_error(Errc::kBrokerNotExist, "the route names no address", queue.broker);
}

/// Nothing if the broker has confirmed.
std::optional<Error> failure_of(const Result<proto::Command>& r, std::string_view address) {
  if (r && r->code == proto::ResponseCode::kSuccess) {
    return std::nullopt;
  }
  return r ? from_answer(r->code, r->remark, address) : r.error();
}

/// Offsets on their way to brokers. Answers may come when consumer and client are gone.
class OffsetCommits : public std::enable_shared_from_this<OffsetCommits> {
 public:
  OffsetCommits(ClientCore& client, std::string_view group)
      : client_(client),
        group_(group) {}

  void send(const QueueState& state) {
    const std::string address = client_.routes().address(state.queue.broker, 0, false);
    {
      const std::scoped_lock lock(mutex_);
      if (address.empty()) {
        unconfirmed_[state.queue] = no_address_of(state.queue);
        return;
      }
      unconfirmed_[state.queue] =
          make_error(Errc::kTimeout, "the broker has not confirmed the offset", address);
      ++open_;
    }
    client_.calls().start(
        address,
        commit_request(group_, state.queue, state.memory_offset.load()),
        client_.options().api_timeout,
        [self = shared_from_this(), queue = state.queue, address](const Result<proto::Command>& r) {
          self->end(queue, failure_of(r, address));
        });
  }
  /// @return why commits are not confirmed; nothing, at once, on a thread that must not wait
  std::map<Queue, Error> wait(std::chrono::milliseconds limit) {
    if (on_own_thread()) {
      return {};
    }
    std::unique_lock lock(mutex_);
    ended_.wait_for(lock, limit, [this] { return open_ == 0; });
    return unconfirmed_;
  }

 private:
  void end(const Queue& queue, std::optional<Error> failure) {
    const std::scoped_lock lock(mutex_);
    if (failure) {
      unconfirmed_[queue] = *std::move(failure);
    } else {
      unconfirmed_.erase(queue);
    }
    --open_;
    ended_.notify_all();
  }

  ClientCore& client_;
  std::string_view group_;
  std::mutex mutex_;
  std::condition_variable ended_;
  std::size_t open_ = 0;
  std::map<Queue, Error> unconfirmed_;
};

}  // namespace

/// For a queue that was just given up. Trap: the offset is not read back, because a pull or a commit
/// that was on its way with the old one may reach the broker later.
void ConsumerCore::restart_at(const Queue& queue, std::int64_t offset) {
  restarts_[queue] = offset;
  static_cast<void>(persist_now(queue, offset).has_value());  // reported there
}

/// Fixes where a FromEnd starts in all queues, for every member and for the next start as well.
void ConsumerCore::commit_ends(const std::string& topic) {
  if (!starts_at_end() || is_retry_topic(topic)) {
    return;
  }
  {
    const std::scoped_lock lock(mutex_);
    ends_asked_.erase(topic);  // it may be subscribed again
  }
  const TopicInfoPtr info = client_.routes().cached(topic);
  if (info && !info->from_template) {
    std::set<std::string_view> failed;  // each question to one of these may cost a timeout
    for (const Queue& queue : info->subscribe) {
      bool is_new = false;
      if (failed.contains(queue.broker) || stored_offset(queue, is_new) ||
          (is_new && commit_end(queue))) {
        continue;
      }
      failed.insert(queue.broker);
      log_warn("sdk",
               "no end was committed, so queues without an offset start at their beginning "
               "group={} topic={} broker={}",
               options_.group,
               topic,
               queue.broker);
    }
  }
  const std::scoped_lock lock(mutex_);
  ends_asked_.insert(topic);
}

/// Trap: an answer that comes after an open() has returned may name an end behind messages that
/// were sent since. Then an offset that was committed meanwhile wins, or else the queue's beginning.
std::optional<std::int64_t> ConsumerCore::commit_end(const Queue& queue) {
  auto end = ask_offset(proto::RequestCode::kGetMaxOffset, queue, 0);
  // A queue that the file lacks beside others of its topic has appeared since the first start.
  const bool is_later = local_ && local_->loaded_topic(queue.topic);
  if (const std::scoped_lock lock(mutex_); is_later || ends_asked_.contains(queue.topic)) {
    end = 0;
  }
  if (!end) {
    return std::nullopt;
  }
  bool is_new = false;
  if (const auto stored = stored_offset(queue, is_new)) {
    return stored;
  }
  return is_new && persist_now(queue, *end) ? end : std::nullopt;
}

std::optional<std::int64_t> ConsumerCore::start_offset(const Queue& queue, QueueState& state) {
  bool is_new = false;
  const auto restart = restarts_.find(queue);
  const auto stored = restart != restarts_.end() ? restart->second : stored_offset(queue, is_new);
  if (stored) {
    state.memory_offset.store(*stored);
    return stored;
  }
  // Trap: only "there is none" makes the group a new one; any other failure skips the queue until
  // the next rebalance, or messages are lost.
  if (!is_new) {
    return std::nullopt;
  }
  if (std::holds_alternative<FromFirst>(options_.start)) {
    return 0;
  }
  const auto* const time = std::get_if<FromTime>(&options_.start);
  if (is_retry_topic(queue.topic)) {
    return time != nullptr ? ask_offset(proto::RequestCode::kGetMaxOffset, queue, 0) : 0;
  }
  if (starts_at_end()) {
    return commit_end(queue);
  }
  if (time == nullptr) {
    return ask_offset(proto::RequestCode::kGetMaxOffset, queue, 0);
  }
  return ask_offset(
      proto::RequestCode::kSearchOffsetByTimestamp,
      queue,
      std::chrono::duration_cast<std::chrono::milliseconds>(time->when.time_since_epoch()).count());
}

/// Whether a new group starts at a point in time, and not where a broker would put it.
bool ConsumerCore::starts_at_time() const noexcept {
  return std::holds_alternative<FromTime>(options_.start) ||
         std::holds_alternative<FromEnd>(options_.start);
}

/// No broker chooses the start of a broadcasting consumer, so its FromLast is the end as well.
bool ConsumerCore::starts_at_end() const noexcept {
  return std::holds_alternative<FromEnd>(options_.start) ||
         (local_ && std::holds_alternative<FromLast>(options_.start));
}

std::optional<std::int64_t> ConsumerCore::stored_offset(const Queue& queue, bool& is_new) {
  if (local_) {
    const auto offset = local_->get(queue);
    is_new = !offset.has_value();
    return offset;
  }
  const std::string address = client_.routes().address(queue.broker, 0, false);
  if (address.empty()) {
    return std::nullopt;
  }
  proto::Command c =
      offset_request(proto::RequestCode::kQueryConsumerOffset, options_.group, queue);
  // Otherwise a broker answers 0 for a new group. That is right for retries, which are all wanted.
  if (starts_at_time() && !is_retry_topic(queue.topic)) {
    c.set("setZeroIfNotFound", std::string_view("false"));
  }
  auto answer = client_.calls().ask(address, std::move(c), kOffsetTimeout);
  if (!answer) {
    log_warn("sdk",
             "offset not readable group={} topic={} queue={} reason=\"{}\"",
             options_.group,
             queue.topic,
             queue.id,
             answer.error().text());
    return std::nullopt;
  }
  if (answer->code == proto::ResponseCode::kSuccess) {
    const auto offset = answer->field_long("offset");
    if (offset && *offset >= 0) {
      return offset;
    }
    is_new = offset.has_value();
    return std::nullopt;
  }
  is_new = answer->code == proto::ResponseCode::kQueryNotFound;
  note_denial(queue.topic, from_answer(answer->code, answer->remark, address));
  return std::nullopt;
}

std::optional<std::int64_t> ConsumerCore::ask_offset(proto::RequestCode::Value code,
                                                     const Queue& queue,
                                                     std::int64_t timestamp) {
  const std::string address = client_.routes().address(queue.broker, 0, false);
  if (address.empty()) {
    return std::nullopt;
  }
  proto::Command c = queue_request(code, queue);
  if (code == proto::RequestCode::kSearchOffsetByTimestamp) {
    c.set("timestamp", timestamp).set("boundaryType", "LOWER");  // or it finds the nearest
  }
  auto answer = client_.calls().ask_ok(address, std::move(c), kAdminTimeout);
  if (!answer) {
    note_denial(queue.topic, answer.error());
    return std::nullopt;
  }
  return answer->field_long("offset");
}

/// Reports it. @return the error for a caller
Error ConsumerCore::commit_failed(const Queue& queue, Error error) {
  note_denial(queue.topic, error);
  report(EventKind::kCommitFailed, queue.topic, error);
  return about(std::move(error), shown_group_, client_.names().unwrap(queue.topic));
}

Result<void> ConsumerCore::save_locally(const std::vector<QueueStatePtr>& states) {
  OffsetMap offsets;
  for (const QueueStatePtr& state : states) {
    if (const std::int64_t offset = state->memory_offset.load(); offset >= 0) {
      offsets[state->queue] = offset;
    }
  }
  Result<void> saved = local_->save(offsets);
  if (!saved) {
    report(EventKind::kCommitFailed, {}, saved.error());
  }
  return saved;
}

/// Does not wait for the broker.
void ConsumerCore::persist(QueueState& state) {
  const std::int64_t offset = state.memory_offset.load();
  // Trap: an offset that does not exist is never stored.
  if (offset < 0) {
    return;
  }
  const std::string address = client_.routes().address(state.queue.broker, 0, false);
  if (local_ || address.empty()) {
    static_cast<void>(persist_now(state.queue, offset).has_value());  // asks no broker
    return;
  }
  client_.calls().start(
      address,
      commit_request(options_.group, state.queue, offset),
      kOffsetTimeout,
      [weak = weak_from_this(), queue = state.queue, address](const Result<proto::Command>& r) {
        const auto self = weak.lock();
        if (auto failure = failure_of(r, address); failure && self && !self->stopped_.load()) {
          self->commit_failed(queue, *std::move(failure));
        }
      });
}

void ConsumerCore::persist_all() {
  if (local_) {
    static_cast<void>(save_locally(states()).has_value());  // reported there
    return;
  }
  for (const QueueStatePtr& state : states()) {
    persist(*state);
  }
}

/// Waits for the answer: who reads the offset afterwards sees it.
Result<void> ConsumerCore::persist_now(const Queue& queue, std::int64_t offset) {
  std::optional<Error> failure;
  if (local_) {
    if (auto saved = local_->save({{queue, offset}}); !saved) {
      failure = std::move(saved).error();
    }
  } else if (const auto address = client_.routes().address(queue.broker, 0, false);
             address.empty()) {
    failure = no_address_of(queue);
  } else {
    failure = failure_of(
        client_.calls().ask(address, commit_request(options_.group, queue, offset), kOffsetTimeout),
        address);
  }
  return failure ? Result<void>(commit_failed(queue, *std::move(failure))) : Result<void>();
}

/// @return the first failure; with nothing to commit, a denial that may be the reason for that
Result<void> ConsumerCore::commit_all(const std::vector<QueueStatePtr>& states) {
  if (local_) {
    return save_locally(states);
  }
  // Trap: a Java broker makes the table of a group and topic with the first commit, without a lock.
  // Of first commits that meet there it confirms all and keeps one. So one queue goes ahead.
  const auto commits = std::make_shared<OffsetCommits>(client_, options_.group);
  std::set<std::pair<std::string_view, std::string_view>> tables;
  std::vector<const QueueState*> others;
  for (const QueueStatePtr& state : states) {
    if (state->memory_offset.load() < 0) {
      continue;
    }
    if (tables.emplace(state->queue.broker, state->queue.topic).second) {
      commits->send(*state);
    } else {
      others.push_back(state.get());
    }
  }
  if (tables.empty()) {
    return recent_denial();
  }
  const std::chrono::milliseconds limit = client_.options().api_timeout;
  if (!others.empty()) {
    commits->wait(limit / 2);  // a silent broker does not hold up the others for long
  }
  for (const QueueState* state : others) {
    commits->send(*state);
  }
  Result<void> first;
  for (auto& [queue, failure] : commits->wait(limit)) {
    Error error = commit_failed(queue, std::move(failure));
    if (first) {
      first = std::move(error);
    }
  }
  return first;
}

}  // namespace tenon::sdk::detail

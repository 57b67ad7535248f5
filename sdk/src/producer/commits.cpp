#include "producer/commits.h"

#include "client/errors.h"

#include "tenon/proto/remark_kind.h"

#include <utility>

namespace tenon::sdk::detail {
namespace {

/// A deposed leader responds with a system error too, so the first ones are not final.
constexpr int kCommitRejectionsMax = 3;

bool says_no_master(std::int32_t code) noexcept {
  return code == proto::ResponseCode::kSlaveNotAvailable ||
         code == proto::ResponseCode::kServiceNotAvailable;
}

bool says_try_again(std::int32_t code) noexcept {
  return says_no_master(code) || code == proto::ResponseCode::kSystemBusy;
}

}  // namespace

struct Commits::Commit {
  Queue queue{};
  proto::Command request{};
  Done done{};
  std::int64_t deadline_ms = 0;
  bool may_have_arrived = false;
  int rejections = 0;
  Error failure{};  ///< of the last attempt
};

void Commits::start(const Queue& queue, proto::Command request, Done done) {
  {
    const std::scoped_lock lock(mutex_);
    ++running_;
  }
  const auto patience = Failover::kElection + client_.options().api_timeout;
  attempt(std::make_shared<Commit>(
      Commit{queue, std::move(request), std::move(done), client_.steady_ms() + patience.count()}));
}

void Commits::attempt(const CommitPtr& commit) {
  const std::string& broker = commit->queue.broker;
  const std::string address = client_.routes().address(broker, 0, true);
  if (address.empty()) {
    commit->failure = make_error(Errc::kBrokerNotExist, "the route names no master", broker);
    try_later(commit);
  } else if (commit->may_have_arrived) {
    write_if_tenon(commit, address);
  } else {
    write(commit, address);
  }
}

/// Only Tenon knows this request. It names no real position, since that needs the right to read.
void Commits::write_if_tenon(const CommitPtr& commit, const std::string& address) {
  proto::Command question = make_request(proto::RequestCode::kGetTransactionState);
  question.set("offset", std::int64_t{-1});
  auto then = [self = shared_from_this(), commit, address](const Result<proto::Command>& r) {
    if (!r || says_try_again(r->code)) {
      self->try_later(commit);
    } else if (proto::cause_of(*r) == proto::RemarkKind::kNoHalfMessage) {
      self->write(commit, address);
    } else {
      self->leave_unknown(*commit);
    }
  };
  client_.calls().start(
      address, std::move(question), client_.options().api_timeout, std::move(then));
}

void Commits::write(const CommitPtr& commit, const std::string& address) {
  client_.calls().start(address,
                        commit->request,
                        client_.options().api_timeout,
                        [self = shared_from_this(), commit](const Result<proto::Command>& r) {
                          self->on_response(commit, r);
                        });
}

void Commits::on_response(const CommitPtr& commit, const Result<proto::Command>& response) {
  if (!response) {
    commit->failure = response.error();
    commit->may_have_arrived = commit->may_have_arrived || response.error().outcome_unknown;
    try_later(commit);
    return;
  }
  const std::int32_t code = response->code;
  if (code == proto::ResponseCode::kSuccess) {
    end(*commit, {});
    return;
  }
  commit->failure = from_answer(code, response->remark, commit->queue.broker);
  if (code == proto::ResponseCode::kTopicNotExist ||
      proto::cause_of(*response) == proto::RemarkKind::kRolledBack) {
    end(*commit, commit->failure);
  } else if (!says_try_again(code) && ++commit->rejections == kCommitRejectionsMax) {
    leave_unknown(*commit);
  } else {
    const bool at_replica =
        says_no_master(code) && client_.routes().is_replicated(commit->queue.broker);
    commit->may_have_arrived = commit->may_have_arrived || !at_replica;
    try_later(commit);
  }
}

void Commits::try_later(const CommitPtr& commit) {
  if (const std::int64_t now_ms = client_.steady_ms(); now_ms >= commit->deadline_ms) {
    const std::scoped_lock lock(mutex_);
    timed_out_ms_[commit->queue.broker] = now_ms;
  } else if (!stopped_.load() && client_.failover().await(client_.names().wrap(commit->queue.topic),
                                                          [self = shared_from_this(), commit] {
                                                            self->attempt(commit);
                                                          })) {
    return;
  }
  leave_unknown(*commit);
}

void Commits::leave_unknown(Commit& commit) {
  Error error = std::move(commit.failure);
  error.remark = "the commit is not confirmed, and is left to a check-back: " + error.remark;
  error.outcome_unknown = true;
  // Programs take 604 for a rollback, but RocketMQ 5 uses it for a commit that a check-back makes up for.
  if (error.response == proto::ResponseCode::kIllegalOperation) {
    error.response = proto::ResponseCode::kSystemError;
  }
  end(commit, std::move(error));
}

void Commits::end(Commit& commit, Result<void> result) {
  const bool confirmed = result.has_value();
  commit.done(std::move(result));
  const std::scoped_lock lock(mutex_);
  if (confirmed) {
    timed_out_ms_.erase(commit.queue.broker);
  }
  --running_;
  ended_.notify_all();
}

bool Commits::has_timed_out_since(const std::string& broker, std::int64_t since_ms) {
  const std::scoped_lock lock(mutex_);
  const auto found = timed_out_ms_.find(broker);
  return found != timed_out_ms_.end() && found->second > since_ms &&
         client_.steady_ms() - found->second < Failover::kElection.count();
}

bool Commits::drain(std::chrono::milliseconds limit) {
  std::unique_lock lock(mutex_);
  return ended_.wait_for(lock, limit, [this] { return running_ == 0; });
}

}  // namespace tenon::sdk::detail

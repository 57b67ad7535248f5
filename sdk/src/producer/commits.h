// Takes the commits of transactions to the master, also over a lost connection or a fail-over.
#pragma once

#include "client/client_core.h"

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

namespace tenon::sdk::detail {

/// RocketMQ stores the message once for each commit. So a commit that may have arrived is repeated only
/// where the broker shows that it is Tenon. Thread: any.
class Commits final : public std::enable_shared_from_this<Commits> {
 public:
  /// An error without `outcome_unknown` means that the message is never delivered.
  using Done = std::function<void(Result<void>)>;

  explicit Commits(ClientCore& client) noexcept
      : client_(client) {}

  /// `done` runs once, on any thread, and must not block.
  void start(const Queue& queue, proto::Command request, Done done);
  /// Whether the broker's last commit has just used up its time, and later than this steady time.
  bool has_timed_out_since(const std::string& broker, std::int64_t since_ms);
  /// Waits until all commits have ended. False if the time was over.
  bool drain(std::chrono::milliseconds limit);
  /// From now on no commit is repeated.
  void stop() noexcept { stopped_.store(true); }

 private:
  struct Commit;
  using CommitPtr = std::shared_ptr<Commit>;

  void attempt(const CommitPtr& commit);
  void write_if_tenon(const CommitPtr& commit, const std::string& address);
  void write(const CommitPtr& commit, const std::string& address);
  void on_response(const CommitPtr& commit, const Result<proto::Command>& response);
  void try_later(const CommitPtr& commit);
  void leave_unknown(Commit& commit);
  void end(Commit& commit, Result<void> result);

  ClientCore& client_;
  std::atomic<bool> stopped_{false};
  std::mutex mutex_;
  std::condition_variable ended_;
  std::size_t running_ = 0;
  std::map<std::string, std::int64_t> timed_out_ms_;  ///< by broker
};

}  // namespace tenon::sdk::detail

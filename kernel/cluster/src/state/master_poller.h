// A replica's thread towards the remoting port of its master. It returns the offsets that were
// committed here, and, where the replication plug-in carries no metadata, fetches that: from a Tenon
// master by a long poll, from a Java master every ten seconds.
#pragma once

#include "peers/peer_client.h"
#include "state/master_copy.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

namespace tenon::broker {

/// Life cycle: constructor (starts the thread) → destructor. Thread: any that may block.
class MasterPoller {
 public:
  struct Target {
    std::string master{};  ///< empty: there is nobody to follow
    std::string self{};
    std::int64_t id = 0;
    std::uint64_t epoch = 0;
    friend bool operator==(const Target&, const Target&) = default;
  };
  struct State {
    std::uint64_t master_epoch = 0;  ///< 0 for a Java master
    std::int64_t synced_ms = 0;      ///< when the tables were last fetched; 0 = never
    std::uint64_t synced_phys = 0;   ///< they list every topic that has a message below this
    bool seeds_missing = false;      ///< the log began late, and some queues do not know where
    std::optional<std::string> master_capabilities{};  ///< of a Tenon master that was polled
    bool java_master = false;
  };

  /// @param access_control  of this broker, which the master is told
  MasterPoller(RoleDeps deps, Metadata& metadata, PeerClient& rpc, bool access_control);
  ~MasterPoller();
  MasterPoller(const MasterPoller&) = delete;
  MasterPoller& operator=(const MasterPoller&) = delete;

  /// On return nothing of an earlier target is applied any more.
  void follow(const Target& target);
  /// Waits for a round that begins after the call. @return false if none succeeded in time
  bool sync_now(std::chrono::milliseconds timeout);
  /// Applies what waited for the log, if that has got there by now.
  void settle();
  State state() const;

 private:
  /// Positions that a master has told. They count only once our log is as long as its log was then:
  /// otherwise a promotion would skip deliveries that never arrived here.
  struct Deferred {
    std::uint64_t log_end = 0;
    std::function<Result<>()> apply{};
    std::shared_ptr<ToldProgress> progress{};  ///< of a Tenon master: what `apply` applies
  };
  /// What is known about one target; the thread's.
  struct Session {
    Target target{};
    std::uint64_t serial = 0;
    bool java = false;
    std::string tables_version{};
    std::string token{};
    std::string lmqs_version = "none";
    std::uint64_t seeded_from = 0;
    bool asked_for_state = false;
    bool told_deletions = false;
  };

  void run();
  Result<> round(Session& session, bool hurry);
  Result<> tell_deletions(Session& session);
  Result<> fetch_from_tenon(Session& session, bool hurry);
  Result<> fetch_from_java(Session& session);
  Result<std::string> fetch_java_seeds(const Session& session);
  Result<> return_commits(const Session& session);
  Result<> return_commit(const Session& session, const LocalCommits::Commit& commit);
  Result<proto::Command> call(const Session& session, proto::Command request);
  Result<std::string> body_of(const Session& session, proto::Command request);
  /// Runs `apply` unless the target has changed.
  Result<> while_current(const Session& session, const std::function<Result<>()>& apply);
  void settle_locked();
  void defer(Deferred deferred);
  Result<> apply_deferred();

  RoleDeps d_;
  Metadata& metadata_;
  PeerClient& rpc_;
  const bool access_control_;

  std::mutex apply_mutex_;  ///< taken before mutex_
  std::optional<Deferred>
      oldest_{};  ///< by apply_mutex_; kept so that a log that always lags gets one
  std::optional<Deferred> newest_{};
  std::unique_ptr<MasterCopy> copy_{};  ///< by apply_mutex_; null if there is nobody to follow

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  Target target_{};
  std::atomic<std::uint64_t> serial_{0};  ///< of the target
  std::uint64_t wanted_ = 0;              ///< calls of sync_now()
  std::uint64_t served_ = 0;
  bool stopping_ = false;
  State state_{};
  /// What a master had at the first contact may be the work of a broker that recorded no deletions.
  std::uint64_t recorded_from_ = TENON_NO_LIMIT;
  std::uint64_t copied_ = 0;  ///< our log's end before the last request
  int patience_ = 1;          ///< a factor for the timeout of a call; of thread_
  std::thread thread_{};
};

}  // namespace tenon::broker

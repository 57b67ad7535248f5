// Finds out whether this replica's log is a part of its master's, whichever plug-in has copied it. A
// thread compares checksums of every byte once, the newest first. While the log differs, or is in
// doubt, the replica withholds it.
#pragma once

#include "roles/replication.h"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

namespace tenon::broker {

/// config/comparedLog.json. Without the file, or with another version of it, everything is compared again.
struct ComparedLog {
  std::uint64_t equal_to = 0;  ///< all before it has been compared
  std::optional<std::uint64_t> differs_at{};
  std::optional<std::uint64_t> forked_at{};  ///< where it differed when this broker became master
  bool deposed = false;                      ///< and not compared since
  friend bool operator==(const ComparedLog&, const ComparedLog&) = default;
};
Result<ComparedLog> decode_compared_log(std::string_view json);

/// Life cycle: load() → start() → stop(). Thread: any.
class LogComparison {
 public:
  /// @param wake  called when answered() has become true
  LogComparison(RoleDeps deps, std::function<void()> wake)
      : d_(deps),
        wake_(std::move(wake)) {}
  ~LogComparison() { stop(); }
  LogComparison(const LogComparison&) = delete;
  LogComparison& operator=(const LogComparison&) = delete;

  void load();  ///< once the replication is bound
  /// Called whenever withholds() becomes true. Before start().
  void on_withheld(std::function<void()> callback) { on_withheld_ = std::move(callback); }
  void start(PeerClient& rpc, std::string self);
  /// Waits, some seconds at most, for the first attempt at a comparison.
  void await_start();
  void stop();

  void follow(const RoleChange& role);  ///< of a replica
  void lead();                          ///< this log is the right one now
  void distrust();                      ///< a successor may lack its tail. May block
  /// At each step of the role. @param link  TENON_PEER_... of the master, as the plug-in reports it
  void step(std::uint32_t link);
  void note_equal_to(std::uint64_t phys);  ///< on a master, from a replica

  bool withholds() const noexcept { return withholds_.load(std::memory_order_relaxed); }
  /// Whether the plug-in may connect: the master knows the verdict, or none can be had.
  bool answered() const;
  void waive_answer();
  ComparedLog known() const;
  /// The log had no checksums from here on at the start.
  std::optional<std::uint64_t> unchecked_from() const;
  /// Whether this node could be elected before that part has been compared.
  bool is_unproven() const;
  /// Replicas compare this log again from here, where it has differed or has lost its checksums.
  std::optional<std::uint64_t> doubted_from() const;
  /// For an operator; empty unless the kernel or the plug-in has found one.
  std::string difference() const;
  std::string other_queue() const;  ///< one that differs although the log is equal, or empty
  /// Why the log is withheld; empty if it is not.
  std::string doubt() const;
  /// Makes the state of the master agree with withholds().
  void correct(PeerState& master) const;

 private:
  using Found = std::optional<std::uint64_t>;
  /// The comparison with one master; the thread's.
  struct Session {
    std::string master{};
    std::uint64_t serial = 0;
    std::string tenure{};  ///< of the master; within one, its log only grows
    // Equal: up to equal_to, and from floor to cursor.
    std::uint64_t equal_to = 0;
    std::uint64_t floor = 0;
    std::uint64_t cursor = 0;
    std::uint64_t passed_over = TENON_NO_LIMIT;  ///< One side was damaged here.
    std::uint64_t span = 0;  ///< bytes of the next request; it narrows towards a difference
    bool settled = false;    ///< the master has heard a verdict
    bool hurry = false;      ///< sends wait for the comparison
    std::uint64_t topics_of_pass = 0;   ///< the generation of the topics at its first queue
    std::uint64_t topics_compared = 0;  ///< that of the last whole pass
    std::size_t next_queue = 0;
    std::chrono::steady_clock::time_point queues_due{};
  };

  void run();
  std::chrono::milliseconds attempt(Session& session);
  Result<> round(Session& session);
  Result<Found> advance(Session& session, std::uint64_t& phys, std::uint64_t end);
  Result<> return_to_repaired(Session& session, std::uint64_t low);
  Result<> compare_queues(Session& session);
  Result<proto::Command> ask(Session& session,
                             std::uint64_t phys,
                             std::uint64_t bytes,
                             std::string queues = {});
  /// Unless the session is over. @return false if it is
  bool change(const Session& session, const std::function<void()>& apply);
  bool pause(const Session& session, std::chrono::steady_clock::duration time);
  void update();  ///< with mutex_
  void save();

  const RoleDeps d_;
  const std::function<void()> wake_;
  std::function<void()> on_withheld_{};
  PeerClient* rpc_ = nullptr;
  std::string self_{};
  std::atomic<bool> withholds_{true};

  std::mutex save_mutex_;  ///< taken before mutex_
  ComparedLog saved_{};    ///< by save_mutex_

  mutable std::mutex mutex_;
  std::condition_variable changed_;
  ComparedLog known_{};
  std::optional<std::uint64_t> unchecked_from_{};
  std::uint64_t unproven_to_ = 0;
  std::string other_queue_{};
  std::string master_{};
  std::int64_t id_ = 0;
  std::uint64_t serial_ = 0;  ///< of master_
  std::uint32_t link_ = 0;
  bool starting_ = true;
  bool answered_ = false;
  bool leads_ = false;
  bool stopping_ = false;
  std::thread thread_{};
};

}  // namespace tenon::broker

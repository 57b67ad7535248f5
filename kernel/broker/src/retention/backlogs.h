// Finds the oldest message of each queue that retention must keep for consumers.
//
// A consumer group has abandoned a topic when no member subscribes it, and its oldest unread message there
// has expired. The fuller the disk, the less is kept:
//
//                                kNone      kClean     kForce
//   unread messages of a group   all        all        all
//   of one that has abandoned    all        unexpired  none
//   pending dead letters         all        unexpired  unexpired, unless a group consumes them
//   a topic nobody subscribed    unexpired  unexpired  unexpired
//
// What is set aside for a filter counts as unread, and as abandoned once that filter has no member.
// Without keep_unconsumed, "all" is "unexpired" too.
#pragma once

#include "log/log.h"
#include "retention/readers.h"
#include "retention/set_aside.h"

#include "tenon/base/clock.h"
#include "tenon/broker/config.h"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace tenon::broker {

class PullEngine;

/// The disk's use is above disk_clean_pct, or also above disk_force_pct.
enum class Pressure : std::uint8_t { kNone, kClean, kForce };

/// Something that keeps the log from a position on.
struct LogHold {
  enum class Kind : std::uint8_t { kGroup, kUnsubscribed, kDeadLetters, kWaiting };

  Kind kind = Kind::kWaiting;
  std::uint64_t phys = TENON_NO_LIMIT;  ///< the default means that it needs none of the log
  std::string topic{};
  std::string group{};
};

struct Backlog {
  LogHold hold{};
  std::uint32_t queue_id = 0;
  std::int64_t from = 0;  ///< as in tenon_backlog, like the next
  std::uint32_t flags = 0;
  bool is_copied = false;  ///< A storage wrapper has its first messages.
};

/// Thread: one worker at a time.
class Backlogs {
 public:
  Backlogs(const BrokerConfig& config,
           const Log& log,
           const Readers& readers,
           const PullEngine& pulls,
           const Clock& clock)
      : config_(config),
        log_(log),
        readers_(readers),
        pulls_(pulls),
        clock_(clock) {}

  /// Reads the offsets and the members. A replica knows no members, so it can only guess what is
  /// abandoned.
  /// @param expired_ms  messages up to this time have expired
  void review(std::int64_t expired_ms, const SetAside::Needs& set_aside);
  /// What the last review has found, one for each queue.
  std::vector<Backlog> under(Pressure pressure) const;

 private:
  struct Claim {
    std::int64_t from = INT64_MAX;
    std::string group{};
  };
  struct Queue {
    std::string topic{};
    std::uint32_t id = 0;
    tenon_queue handle = 0;
    tenon_queue_bounds bounds{};
    Claim wanted{};
    Claim abandoned{};
    Claim dead_letters{};
    Claim unsubscribed{};
    bool has_group = false;
  };
  /// What the last review saw of a group that has unread messages in a topic.
  struct Presence {
    Offsets::QueueOffsets offsets{};
    std::optional<std::int64_t> absent_since_ms{};  ///< by the steady clock
  };
  using Presences = std::map<std::pair<std::string, std::string>, Presence>;
  /// A queue, and the offset of a reader's first unread message in it.
  using Unread = std::vector<std::pair<Queue*, std::int64_t>>;

  std::vector<Queue> queues_of(const std::string& topic) const;
  void claim(const Reader& reader, std::vector<Queue>& queues, const Presences& before);
  static void claim(const SetAside::Need& need, std::vector<Queue>& queues);
  bool is_overtaken(const Reader& reader, const Unread& unread) const;
  bool has_abandoned(const Reader& reader, const Unread& unread, const Presences& before);
  bool has_expired(const Queue& queue, std::int64_t offset) const;
  std::int64_t first_unexpired(const Queue& queue, std::int64_t from) const;
  std::optional<Backlog> backlog_of(const Queue& queue, Pressure pressure) const;

  const BrokerConfig& config_;
  const Log& log_;
  const Readers readers_;
  const PullEngine& pulls_;
  const Clock& clock_;
  std::int64_t expired_ms_ = 0;
  std::vector<Queue> queues_{};
  bool was_replica_ = false;
  Presences presences_{};  ///< by group and topic
};

}  // namespace tenon::broker

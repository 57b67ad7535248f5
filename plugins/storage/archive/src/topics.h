// The topics that have a policy or archived messages: where their queues begin, and how much of the
// log they need.
#pragma once

#include "markers.h"
#include "policy.h"

#include "tenon/base/locks.h"

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <span>
#include <unordered_map>

namespace tenon::archive {

/// A topic's number of queues can be lowered, and the storage has no cheap list of them.
inline constexpr std::uint32_t kProbedQueues = 1024;

struct QueueState {
  tenon_queue handle = 0;
  std::int64_t expired_below = 0;
  /// Unless the topic uploads: the log has no lower offset that the safe catalog lacks.
  std::int64_t copied = 0;
};

/// What a master is to do for topics that do not upload.
struct UnreadPlan {
  using Offsets = std::map<std::string, std::map<std::uint32_t, std::int64_t>, std::less<>>;

  std::uint64_t lead = 0;  ///< it holds for this time as master only
  Offsets copy_from{};
  std::uint64_t copy_below = 0;  ///< in the log
  Offsets needless_below{};
  bool operator==(const UnreadPlan&) const = default;
};

/// Immutable once it is shared.
struct Topic {
  std::string name{};
  Policy policy{};
  bool uploads = false;
  bool unknown = false;          ///< the archive may have messages of which this node knows nothing
  std::uint64_t deleted_at = 0;  ///< the last deletion of the name that still matters
  std::int64_t seen_ms = 0;      ///< the time from which its expiry was computed
  std::int64_t expiry_ms = 0;    ///< archived messages that were stored earlier have expired
  std::shared_ptr<const ArchivedTopic> archived{};
  std::map<std::uint32_t, QueueState> queues{};
  std::uint64_t bytes_max = 0;  ///< as in TopicSettings, like the next
  std::string follows{};
  bool awaits_catalog = false;  ///< one that this node has not read may have its unread messages
  bool copies = false;          ///< the plan names it, and it does not upload

  bool writes() const { return uploads || copies; }
  /// Whether the archive may have what lies between this node's catalog and its log.
  bool may_have_more() const { return uploads || awaits_catalog; }
  /// Its entry in a catalog, unless that is of a deleted topic.
  const ArchivedTopic* entry_in(const Catalog* catalog) const;
};
using TopicPtr = std::shared_ptr<const Topic>;
using TopicMap = std::map<std::string, TopicPtr, std::less<>>;

struct Queue {
  TopicPtr topic{};  ///< null: the queue is the storage's alone
  std::uint32_t id = 0;

  const ArchivedQueue& archived() const;
  QueueState state() const;
  std::int64_t expired_below() const { return state().expired_below; }
  /// Those that have not expired and end above an offset.
  std::span<const Piece> pieces(std::int64_t from = 0) const;
  std::int64_t min_offset(const tenon_queue_bounds& local) const;
};

/// The queues that the storage has of a topic, which may once have had more than `count`.
std::map<std::uint32_t, QueueState> find_queues(const LocalLog& local,
                                                std::string_view topic,
                                                std::uint32_t count);
/// An empty one if the topic, which may be null, has none.
const ArchivedQueue& queue_in(const ArchivedTopic* topic, std::uint32_t id);
/// The position of a queue's first message from an offset on; TENON_NO_LIMIT if there is none, and 0
/// if the queue cannot be read.
std::uint64_t position_from(const LocalLog& local, tenon_queue queue, std::int64_t offset);
/// Whether the queue gives out offsets a second time that the archive has, as after the loss of its files.
bool reuses_offsets(const LocalLog& local, tenon_queue queue, const ArchivedQueue& archived);

/// Thread: any for the const functions; the others may block.
class Topics {
 public:
  Topics(const Context& context, const Markers& markers)
      : context_(context),
        markers_(markers) {}

  bool any() const { return any_.load(std::memory_order_acquire); }
  /// False for nearly every queue of other topics, without a lock.
  bool may_have(tenon_queue handle) const {
    return hints_[hint_of(handle)].load(std::memory_order_acquire);
  }
  Queue find(tenon_queue handle) const;
  TopicPtr find(std::string_view name) const;
  std::shared_ptr<const TopicMap> all() const;
  /// Names the topics whose messages expire sooner than their inherited attributes say.
  std::vector<std::string> cut_short() const;

  /// Looks at settings, catalog, deletions and the time again.
  void refresh();
  /// Only if settings, catalog or role have changed, or a second has passed.
  void refresh_if_due();
  /// Runs what deletes or cuts the queues of a topic, or with an empty name of any. No refresh sees
  /// half of it.
  tenon_status changing(std::string_view name, const std::function<tenon_status()>& change);
  tenon_status seed(tenon_str topic, std::uint32_t id, std::int64_t next, tenon_error* err);
  /// @return whether it differs from the last
  bool follow(UnreadPlan plan);
  /// An empty one on a replica, and while the tables are doubtful.
  std::shared_ptr<const UnreadPlan> plan() const;
  /// The log must be kept from here on.
  std::uint64_t floor();
  /// While the catalog names objects that are lost, the floor does not rely on it. Thread: any.
  void doubt_catalog(bool doubts) { doubts_catalog_ = doubts; }
  /// The settings come from tables that may lack changes, so nothing expires or is compacted.
  bool doubts_tables() const { return doubts_tables_.load(); }
  /// Follows the wall clock, but believes a jump ahead only by degrees.
  std::int64_t trusted_ms() const { return trusted_ms_.load(); }
  /// The topic with only those messages expired that may be given up for good.
  Topic as_trusted(Topic topic) const;

 private:
  static constexpr unsigned kHintBits = 15;
  static std::size_t hint_of(tenon_queue handle) {
    return handle * 0x9E37'79B9'7F4A'7C15U >> (64 - kHintBits);
  }
  bool take_plan() TENON_REQUIRES(refresh_mutex_);
  void read_settings(const Catalog* catalog) TENON_REQUIRES(refresh_mutex_);
  void rebuild(bool thorough) TENON_REQUIRES(refresh_mutex_);
  void advance_clock(const TopicMap& topics, bool new_catalog, std::int64_t passed_ms)
      TENON_REQUIRES(refresh_mutex_);
  std::uint64_t deleted_at(std::string_view name) const TENON_REQUIRES(refresh_mutex_);
  std::uint64_t floor_of_markers() const TENON_REQUIRES(refresh_mutex_);
  TopicPtr make_topic(const std::string& name, const TopicSettings& settings, bool thorough) const
      TENON_REQUIRES(refresh_mutex_);
  void find_states(Topic& topic, std::uint32_t count) const TENON_REQUIRES(refresh_mutex_);
  void opened(std::string_view topic, std::uint32_t id, tenon_queue handle);
  void publish(TopicMap topics);

  const Context& context_;
  const Markers& markers_;

  Mutex refresh_mutex_;  ///< held during calls of the storage, so readers never take it
  ArchiveState known_ TENON_GUARDED_BY(refresh_mutex_){};
  MarkerNotes awaited_ TENON_GUARDED_BY(refresh_mutex_){};
  UnreadPlan offered_ TENON_GUARDED_BY(refresh_mutex_){};
  std::optional<std::uint64_t> config_version_ TENON_GUARDED_BY(refresh_mutex_){};
  std::int64_t refreshed_ms_ TENON_GUARDED_BY(refresh_mutex_) = 0;
  std::atomic<std::int64_t> trusted_ms_{0};  ///< 0 while nothing is archived
  std::map<std::string, TopicSettings, std::less<>> settings_ TENON_GUARDED_BY(refresh_mutex_){};
  DeletedTopics deletions_ TENON_GUARDED_BY(refresh_mutex_){};
  /// Those that end a topic of known_.catalog, which may be older than log and markers remember.
  DeletedTopics ended_ TENON_GUARDED_BY(refresh_mutex_){};
  std::atomic<bool> doubts_catalog_{false};
  std::atomic<bool> doubts_tables_{false};

  mutable Mutex mutex_;
  std::shared_ptr<const TopicMap> topics_ TENON_GUARDED_BY(mutex_) =
      std::make_shared<const TopicMap>();
  std::unordered_map<tenon_queue, Queue> queues_ TENON_GUARDED_BY(mutex_){};
  std::shared_ptr<const UnreadPlan> plan_ TENON_GUARDED_BY(mutex_) =
      std::make_shared<const UnreadPlan>();
  /// These are the topics for which ignored_retention_ms() is not 0.
  std::map<std::string, std::int64_t> ignored_ms_ TENON_GUARDED_BY(mutex_){};
  std::atomic<bool> any_{false};
  std::array<std::atomic<bool>, 1U << kHintBits> hints_{};  ///< never cleared
};

}  // namespace tenon::archive

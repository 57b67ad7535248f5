// What the parts of a shard share during one tenure, and what they do with a window.
#pragma once

#include "catalog.h"
#include "ledger.h"
#include "listeners.h"
#include "lite_queues.h"
#include "loader.h"
#include "mixed_groups.h"
#include "requests.h"

#include "tenon/feature/broker.h"
#include "tenon/feature/exchange.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::pop {

struct Options {
  std::size_t queue_unsettled_max = 200'000;
  std::size_t unsettled_max = 2'000'000;
  std::size_t windows_max = 0;  ///< 0 until it follows the limit on offsets
  std::size_t parked_max = 0;   ///< the same
  std::size_t group_parked_max = 4096;
  std::int64_t lease_ms = 45'000;
  std::int64_t idle_ms = 600'000;
  std::size_t lite_subscriptions_max = 200'000;
  bool priority_order_asc = true;
  std::uint32_t priority_retry_pct = 100;
};

/// Since the start of the process.
struct Totals {
  std::uint64_t redelivered = 0;
  std::uint64_t acknowledged = 0;
  std::uint64_t expired = 0;
  std::uint64_t visits = 0;  ///< to a queue of a group, by requests and sweeps

  void add(const Totals& other) noexcept {
    redelivered += other.redelivered;
    acknowledged += other.acknowledged;
    expired += other.expired;
    visits += other.visits;
  }
};

/// A response that leaves once the journal has the events of its request.
struct Outcome {
  feature::Reply reply{};
  bool durable = false;  ///< it also waits as a send does, and fails with the journal
  std::int64_t pop_ms = 0;
  std::vector<std::pair<std::uint64_t, std::int64_t>> delivered{};  ///< window and offset
  bool loading = false;  ///< ask again when the loader is done
  /// What the request says about consumer groups of other shards. The last of those responds.
  std::shared_ptr<Request> rest{};

  static Outcome refusal(std::int32_t code, std::string remark) {
    return {.reply = {code, std::move(remark)}};
  }
};

/// What a LiteProbe has learnt of a message.
struct LoadedStamp {
  std::int64_t ms = 0;
  std::uint64_t phys = UINT64_MAX;
  std::int64_t used_ms = 0;  ///< monotonic
};

/// The response to a request that has found nothing because a read is slow or has failed.
Outcome read_failure(const Place& place, const ReadResult& read);

/// What the shards have in common. Thread: any.
struct Common {
  feature::Broker& broker;
  const Options options;
  const std::size_t shard_count;
  Catalog catalog{broker};
  LiteQueues lites{broker, catalog};
  MixedGroups mixed{};
  Listeners listeners{};
  std::optional<Loader> loader{};  ///< while the shards' threads run
  // For the limits.
  std::atomic<std::size_t> queued_weight{0};
  std::atomic<std::size_t> parked_weight{0};
  std::atomic<std::size_t> lite_subscriptions{0};
};

/// Thread: its shard's.
class Core {
 public:
  Core(Common& of_all, std::size_t shard_index, Totals& t, std::unique_ptr<Ledger> replayed);

  bool serves(std::string_view group) const noexcept {
    return shard_of(group, common.shard_count) == shard;
  }
  /// The queue's bounds; zeros if it has never had a message.
  tenon_queue_bounds bounds(Window& window) const;
  std::int64_t committed(const Place& place) const;  ///< -1 = none
  /// Where a new window would begin.
  std::int64_t start_of(const Place& place, bool from_oldest) const;
  /// In place of any window that the queue has. @return null if there are too many
  Window* open(Place place, std::int64_t next);
  /// A window at start_of(). What has expired since the committed offset is logged and counted.
  Window* resume(const Place& place, bool from_oldest);
  /// Gives the table of offsets the oldest unsettled one.
  void commit(Window& window) const;
  void commit(const Place& place, std::int64_t offset) const;
  /// POP is about to replace the `stored` offset, which a pull consumer may have committed.
  void note_overwrite(Window& window, std::int64_t stored) const;
  /// Parked requests for this window's subscription look again.
  void wake(const Place& place);

  static QueueRead read_of(const Window& window, std::int64_t offset) noexcept;
  /// Copies an unsettled message to the group's dead letters, and settles it.
  tenon_status move_to_dead_letters(Window& window, const Stored& record);
  /// Settles what is gone. @return false if nothing below `min_offset` was left
  bool expire(Window& window,
              std::int64_t min_offset,
              std::string_view cause = "retention has deleted");
  /// False if the same kind of trouble was logged a moment ago.
  bool may_log(std::int64_t& quiet_until_ms) const noexcept;

  Common& common;
  const std::size_t shard;
  feature::Broker& broker = common.broker;
  const Options& options = common.options;
  Catalog& catalog = common.catalog;
  LiteQueues& lites = common.lites;
  std::optional<Loader>& loader = common.loader;
  Totals& totals;
  const std::unique_ptr<Ledger> ledger;
  std::int64_t now_ms = 0;                                   ///< monotonic
  std::vector<std::pair<std::string, std::string>> woken{};  ///< topic and group
  std::minstd_rand random{};                                 ///< picks the first queue of a pop
  std::vector<Place> woken_lites{};                          ///< lite topics to look at again
  std::set<std::string> freeing{};  ///< LMQs that get neither a window nor an offset now
  std::map<std::pair<tenon_queue, std::int64_t>, LoadedStamp> stamps{};  ///< by offset
  std::int64_t unreadable_quiet_ms = 0;
  bool failed = false;  ///< an exception may have left an event half written

 private:
  void expire_unwanted(Window& window, std::int64_t min_offset) const;

  std::int64_t expired_quiet_ms_ = 0;
};

/// The attempts that a record brings along: those that a Java broker has counted in a retry copy.
std::int64_t earlier_attempts(const Window& window, const proto::MessageView& message) noexcept;

}  // namespace tenon::pop

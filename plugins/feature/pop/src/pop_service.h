// POP on a master. The consumer groups are spread over shards, each with a thread. They share the
// journal and the limits.
#pragma once

#include "shard.h"
#include "skips.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <shared_mutex>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

namespace tenon::pop {

/// An unsettled message of another broker's making.
struct Adopted {
  std::int64_t offset = 0;
  std::int64_t pop_ms = 0;
  std::int64_t visible_ms = 0;
  std::uint32_t attempts = 1;  ///< deliveries so far
};

/// Life cycle, for each tenure: replay() → adopt() and flush() → start() → stop(). The other
/// functions have the threads and contracts of tenon_feature.
class PopService {
 public:
  /// Belongs into attach.
  PopService(feature::Broker& broker, const Options& options);
  ~PopService() { stop(); }
  PopService(const PopService&) = delete;
  PopService& operator=(const PopService&) = delete;

  void replay();
  /// Offsets that a window of the journal has delivered are left out. The window begins at the
  /// committed offset, or behind the last of the messages.
  /// @param topic  where they are stored. @return how many were taken
  std::size_t adopt(std::string_view group,
                    std::string_view topic,
                    std::int32_t queue_id,
                    std::span<const Adopted> messages);
  /// Returns when all that was adopted is safe in the log.
  Result<> flush();
  void start();
  void stop();  ///< idempotent

  tenon_status serve(tenon_exchange& exchange);
  void cancelled(tenon_token ticket);
  void queue_loaded(QueueLoaded loaded);
  void arrived(std::string_view topic);
  Result<> changed(const tenon_change& told);
  tenon_status position(const Place& place, tenon_position& out);
  /// The offsets that are not settled, the last range without an end; nothing without a window.
  std::optional<OffsetRanges> unconsumed(const Place& place);
  void holds(const tenon_queue_sink& out) const { journal_.hold(out); }
  void relieve(std::uint64_t below);
  void list_findings(const plugin::FindingSink& out);
  void metrics(const tenon_metric_sink& out);
  Catalog& catalog() noexcept { return common_.catalog; }
  LiteQueues& lites() noexcept { return common_.lites; }

  /// Runs it on the thread of the consumer group's shard. If it returns true, waits until the
  /// journal is kept as a send is.
  Result<> change(std::string_view group, const Shard::Change& apply);
  /// The same on all shards, at the same time.
  Result<> change_all(const Shard::Change& apply);
  /// Runs it on this thread, if the service runs. It changes nothing.
  void read(std::string_view group, const std::function<void(Core&, LiteSubscribers&)>& use);
  /// The same for each shard in turn, or for none.
  void read_all(const std::function<void(Core&, LiteSubscribers&)>& use);

 private:
  Shard& shard_for(std::string_view group) const;
  void wake(std::uint64_t shards, std::string_view topic) const;
  Journaled run_on_all(const Shard::Change& apply) const;
  Result<> await_kept(const Journaled& result);

  feature::Broker& broker_;
  Common common_;
  JournalLog journal_;
  std::vector<std::unique_ptr<Shard>> shards_{};
  std::shared_mutex running_mutex_{};
  bool running_ = false;  ///< guarded by running_mutex_
  /// Until start(): the highest `next` of each replayed window, by group, stored topic and queue.
  std::map<std::tuple<std::string, std::string, std::int32_t>, std::int64_t> replayed_{};
};

}  // namespace tenon::pop

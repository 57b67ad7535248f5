// POP on a master. One thread owns the windows. It takes all requests that have come, appends their
// events as one record, and then responds.
#pragma once

#include "catalog.h"
#include "core.h"
#include "inbox.h"
#include "journal_log.h"
#include "lite.h"
#include "polls.h"
#include "skips.h"
#include "sweeper.h"

#include <cstddef>
#include <cstdint>
#include <future>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <thread>
#include <tuple>
#include <utility>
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
  void cancelled(tenon_token ticket) { inbox_.post(Cancelled{ticket}); }
  void queue_loaded(QueueLoaded loaded) { inbox_.post(std::move(loaded)); }
  void arrived(std::string_view topic);
  Result<> changed(const tenon_change& told);
  tenon_status position(const Place& place, tenon_position& out);
  /// The offsets that are not settled, the last range without an end; nothing without a window.
  std::optional<OffsetRanges> unconsumed(const Place& place);
  void list_findings(const plugin::FindingSink& out) { mixed_.list_findings(now_ms(), out); }
  void metrics(const tenon_metric_sink& out);
  Catalog& catalog() noexcept { return catalog_; }
  LiteQueues& lites() noexcept { return lites_; }
  /// Runs it on POP's thread. If it returns true, waits until the journal is kept as a send is.
  Result<> change(const std::function<bool(Core&, LiteSubscribers&)>& apply);
  /// Runs it on this thread, if the service runs. It changes nothing.
  void read(const std::function<void(Core&, LiteSubscribers&)>& use);

 private:
  std::int64_t now_ms() const noexcept;
  Journaled run_journaled(std::function<bool()> apply);
  Result<> await_kept(const Journaled& result);
  void run();
  void work(std::vector<Job>& jobs, const std::vector<std::string>& arrivals);
  void handle(Job& job);
  void handle(RequestJob& asked);
  void housekeeping();
  void enqueue(tenon_token ticket, Outcome outcome);
  bool congested() const noexcept;
  void send_outbox();
  tenon_status send(tenon_token ticket, const feature::Reply& reply) const;

  feature::Broker& broker_;
  const Options options_;
  Catalog catalog_;
  LiteQueues lites_{broker_, catalog_};
  JournalLog journal_;
  Inbox inbox_{};
  std::thread thread_{};

  /// Held by POP's thread while it changes the next five, and by others to read them.
  std::mutex mutex_{};
  MixedGroups mixed_{};
  Totals totals_{};
  std::optional<Core> core_{};
  std::optional<LiteSubscribers> lite_{};
  std::optional<Polls> polls_{};
  std::optional<Sweeper> sweeper_{};

  /// Until start(): the highest `next` of each replayed window, by group, stored topic and queue.
  std::map<std::tuple<std::string, std::string, std::int32_t>, std::int64_t> replayed_{};
  std::vector<std::pair<tenon_token, Outcome>> outbox_{};
  std::vector<Job> unread_{};  ///< requests whose messages are being loaded
  std::size_t outbox_bytes_ = 0;
  std::vector<std::promise<Journaled>> changes_{};
  std::int64_t sweep_ms_ = 0;
};

}  // namespace tenon::pop

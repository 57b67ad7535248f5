// A Mirror loads its state from the log, and runs until the tenure ends or that state cannot be
// saved. One thread copies, serves operators' orders, and reads the source's tables in rounds.
#pragma once

#include "catalog.h"
#include "copier.h"
#include "inbox.h"
#include "inventory.h"
#include "local.h"
#include "report.h"
#include "source.h"
#include "state.h"
#include "waiting.h"

#include <atomic>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

namespace tenon::mirror {

/// These objects outlive each Mirror.
struct Shared {
  const Options& options;
  Local& local;
  Inbox& inbox;
  LatestReport& latest;
  /// Retention wants to delete the log in front of this position.
  const std::atomic<std::uint64_t>& wanted_below;
  std::string instance;  ///< This random id lets a broker detect that it is its own source.
};

class Mirror {
 public:
  explicit Mirror(Shared& shared);
  void run();

 private:
  // mirror.cpp
  void load();
  void replay(std::uint64_t from);
  Result<> save(bool kept = false);
  Result<> save_order();
  void tick();
  void publish();
  Result<> locate(const Patterns& topics);
  Result<> round();
  Result<> finish();
  Result<> relieve();
  std::uint64_t now_ns() const noexcept { return local_.broker().mono_ns(); }
  std::int64_t wall_ms_at(std::uint64_t ns) const noexcept {
    return local_.broker().wall_ms() - static_cast<std::int64_t>((now_ns() - ns) / 1'000'000);
  }

  // mirror_topics.cpp
  Topic& renew_topic(const std::string& name, std::string group);
  void discover_topics(const Catalog& catalog, bool adopts);
  Result<> sync_topics(const Catalog& catalog);
  Result<> sync_topic(const std::string& name,
                      Topic& topic,
                      const Catalog::SourceTopic& theirs,
                      bool edited);
  Result<std::string> why_not_adopted(const std::string& name, Topic& topic, bool compacted);
  Result<std::string> compare_queue(const std::string& name,
                                    std::uint32_t id,
                                    Queue& queue,
                                    bool compacted);
  Result<> apply_settings(Topic& topic, const proto::TopicConfig& theirs);
  void sync_waiting(const Catalog& catalog);
  void open_for_sends(const std::string& name, Topic& topic);

  // mirror_groups.cpp
  void discover_groups(const Catalog& catalog);
  Result<std::map<std::string, Event>> plan_groups(const Catalog& catalog,
                                                   const Names& named,
                                                   bool adds,
                                                   Effect& effect) const;
  void renew_group(const std::string& name, const Catalog::SourceGroup& theirs, Event event);
  Result<> drop_own_progress(const Catalog& catalog);
  Result<> sync_groups(const Catalog& catalog, std::uint64_t read_ns);
  Result<> apply_settings(const std::string& name,
                          Group& group,
                          const Catalog::SourceGroup& theirs);
  Offsets translated(const Offsets& offsets) const;
  void commit(const std::string& name, const Offsets& offsets);
  void commit_pending();
  void copy_late_offsets(const std::string& name, Group& group);
  Result<> read_windows(const Names& groups);
  void hand_over(
      const std::string& name, Group& group, Offsets own, const Offsets& popped, bool exact);
  void install_windows(const std::string& name, Group& group);
  Result<> open_groups();
  bool reads(const std::string& name, const Group& group, const std::string& topic) const;

  // mirror_commands.cpp
  void serve(const Order& order);
  Result<Effect> carry_out(std::string_view verb, const Order& order);
  Result<Effect> start(const Order& order);
  Names lost_groups(const Order& order) const;
  Result<> check_broker_groups(const Order& order);
  void note_broker_groups(const Order& order, Effect& effect) const;
  Result<Effect> restart(const Order& order);
  std::string outcome_json(const Effect& effect) const;

  // mirror_moves.cpp
  void choose(const Order& order, Effect& effect) const;
  Result<> check_groups(Effect& effect);
  void count_skipped_by_drills(Effect& effect) const;
  Result<> catch_up(Effect& effect, std::chrono::milliseconds timeout);
  Result<> check_quiet(const Order& order) const;
  Result<> inspect_source(const Order& order, Effect& effect, bool& exact);
  Result<> find_popped(Effect& effect);
  Result<Effect> take_inventory(const Order& order, bool& exact);
  Result<> carry_out_promotion(const Order& order, const Effect& effect, bool exact);
  void leave_out_conflicts(Effect& effect) const;
  Result<Effect> promote(const Order& order);
  Result<> leave_source();
  Result<Effect> end(const Order& order);

  Shared& shared_;
  Local& local_;
  State state_{};
  Source source_;
  Waiting waiting_{state_, source_, local_};
  Copier copier_{state_, source_, local_, waiting_};
  const std::uint64_t began_ns_ = now_ns();
  std::uint64_t serial_ = 0;
  std::uint64_t rounds_ = 0;
  /// The last whole round has seen this version of the local tables, and this local retention.
  std::pair<std::uint64_t, std::int64_t> synced_version_{};
  bool from_tables_ = true;
  bool compares_ = false;  ///< The comparison of an adopted topic continues in the next round.
  std::uint64_t compare_until_ns_ = 0;
  bool abandoned_ = false;  ///< state_ differs from the log, so a new Mirror must load it again.
  std::string checked_master_{};
  std::uint64_t saved_end_ = 0;
  std::uint64_t saved_ns_ = 0;
  std::uint64_t relieved_below_ = 0;
  std::uint64_t ticked_ns_ = 0;
  std::uint64_t published_ns_ = 0;
  std::uint64_t round_ns_ = 0;             ///< The last round ended at this time.
  std::uint64_t succeeded_ns_ = now_ns();  ///< The last successful round ended at this time.
  std::string problem_{};
  std::string unreleased_{};
  std::string unreadable_{};
};

inline Error refused(std::string text) {
  return {Errc::kConflict, std::move(text)};
}

}  // namespace tenon::mirror

// The mirror's state for people and monitoring: a copy that any thread may read.
#pragma once

#include "state.h"

#include "tenon/abi/service.h"
#include "tenon/plugin/findings.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

namespace tenon::mirror {

struct Row {
  std::string state{};
  std::string reason{};
  std::optional<std::int64_t> lag{};
  std::int64_t complete_ms = 0;  ///< 0: never
  std::int64_t started_ms = 0;
  std::int64_t missed = 0;
  bool missed_lately = false;
  bool unsure = false;  ///< a tombstone may be missing
  bool open = false;    ///< a topic for sends, a consumer group for changes

  bool is_stopped() const noexcept {
    return state == kConflict || state == kDiverged || state == kStopped;
  }
  /// Nothing if no more is expected of the source.
  std::optional<std::int64_t> behind_ms(std::int64_t now_ms) const noexcept;
};
using Rows = std::map<std::string, Row, std::less<>>;

struct Report {
  bool active = false;
  bool ending = false;
  Patterns topic_patterns{};
  Patterns group_patterns{};
  Rows topics{};
  Rows groups{};
  std::string master{};
  std::set<std::string> broker_groups{};  ///< of the source
  std::string problem{};                  ///< of the last round
  std::string unprotected{};              ///< why waiting messages are not copied
  std::string unreleased{};               ///< why they are not scheduled here
  std::string unreadable{};               ///< why the state is not known
};

Row row_of(const Topic& topic, std::uint64_t now_ns);
Report report_of(const State& state, std::uint64_t now_ns);
/// Up to when all its queues are known to be complete; 0 if they never were.
std::int64_t complete_ms_of(const Topic& topic) noexcept;
/// Why the source's waiting messages are not copied; empty if they are.
std::string why_unprotected(const State& state);

std::string status_json(const Report& report, std::string_view namesrv, std::int64_t now_ms);
void list_findings(const Report& report, std::int64_t now_ms, const plugin::FindingSink& out);
void write_metrics(const Report& report, std::int64_t now_ms, const tenon_metric_sink& out);

/// Thread: any.
class Board {
 public:
  void publish(Report report) {
    auto shared = std::make_shared<const Report>(std::move(report));
    const std::scoped_lock lock(mutex_);
    report_.swap(shared);
  }
  std::shared_ptr<const Report> report() const {
    const std::scoped_lock lock(mutex_);
    return report_;
  }

 private:
  mutable std::mutex mutex_{};
  std::shared_ptr<const Report> report_ = std::make_shared<const Report>();
};

}  // namespace tenon::mirror

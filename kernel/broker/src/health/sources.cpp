#include "health/sources.h"

#include "log/log.h"
#include "pull/hold_table.h"
#include "stats/stats_items.h"

#include <fmt/format.h>

namespace tenon::broker {
namespace {

void find_failed_writes(const Log& log, std::vector<Finding>& out) {
  const std::uint32_t health = log.log_bounds().health;
  const std::string_view effect =
      log.is_replica() ? "this replica copies no messages" : "sends are rejected";
  if ((health & TENON_HEALTH_NOT_WRITABLE) != 0) {
    out.push_back({Severity::kCritical,
                   "storage_failed",
                   fmt::format("{}, because the storage cannot write", effect),
                   "look for the disk's error in the log; make room, or repair the disk"});
  } else if ((health & TENON_HEALTH_INDEX_ERROR) != 0) {
    out.push_back({Severity::kWarning,
                   "index_failed",
                   "the key index or a queue cannot be written; key queries may miss messages",
                   "look for the disk's error in the log; make room, or repair the disk"});
  }
}

void find_damage(const Log& log, std::vector<Finding>& out) {
  if (const std::vector<tenon_extent> ranges = log.damage(); !ranges.empty()) {
    out.push_back({Severity::kCritical,
                   "log_damaged",
                   fmt::format("the commit log is damaged, first in {} bytes at {}; consumers "
                               "wait there",
                               ranges.front().bytes,
                               ranges.front().phys),
                   "start a member that has an intact copy, or repair the log from a backup"});
  }
  auto figures = log.figures();
  if (figures["storeDamagedQueue"] > 0) {
    out.push_back({Severity::kCritical,
                   "queue_damaged",
                   "a consume queue does not agree with the commit log",
                   "wait for the broker to rebuild it, and check the disk; if it lasts without "
                   "log_damaged, stop the broker and run tenon store repair --apply on its store"});
  }
  if (const double count = figures["storeMisplacedRecords"]; count > 0) {
    out.push_back(
        {Severity::kCritical,
         "records_misplaced",
         fmt::format("{:.0f} stored messages have the same queue offset as another message, and "
                     "are in no queue",
                     count),
         "if it lasts, run tenon store resend --misplaced on the store, which delivers them; "
         "this finding stays until they expire"});
  }
}

}  // namespace

Findings::Source store_findings(const Log& log) {
  return [&log](std::vector<Finding>& out) {
    find_failed_writes(log, out);
    find_damage(log, out);
  };
}

Findings::Source budget_findings(std::size_t pulls_max,
                                 const HoldTable& holds,
                                 const StatsItems& items) {
  return [pulls_max, &holds, &items](std::vector<Finding>& out) {
    if (holds.size() > pulls_max * 9 / 10) {
      out.push_back({.id = "pulls_near_limit",
                     .cause = fmt::format("pulls are rejected once {} are waiting", pulls_max),
                     .remedy = "stop unused consumers, or raise pull.parked_pull_max"});
    }
    if (items.is_incomplete()) {
      out.push_back({.id = "statistics_full",
                     .cause = fmt::format("rates beyond {} statistics are left out", items.max()),
                     .remedy = "delete unused consumer groups, or raise limits.offsets_max"});
    }
  };
}

}  // namespace tenon::broker

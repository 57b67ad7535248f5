#include "health/sources.h"

#include "log/log.h"
#include "pull/hold_table.h"
#include "stats/stats_items.h"

#include "tenon/base/escape.h"
#include "tenon/broker/config.h"
#include "tenon/host/call.h"
#include "tenon/host/findings.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

namespace tenon::broker {
namespace {

constexpr std::int64_t kDiskMarginPct = 5;
constexpr std::size_t kPluginTextMaxBytes = 1000;
/// It outlasts the pause between two usual rounds of a transaction check.
constexpr std::chrono::seconds kPluginFailureShown{90};

void find_disk_trouble(const Log& log,
                       const RetentionConfig& retention,
                       std::vector<Finding>& out) {
  const std::uint32_t health = log.log_bounds().health;
  const tenon_disk_use use = log.disk_use();
  const std::int64_t used_pct = std::max({use.log_pct, use.queues_pct, use.index_pct});
  const std::int64_t full_pct = retention.disk_full_pct.get();
  const std::int64_t force_pct = retention.disk_force_pct.get();
  const bool forces_first = retention.clean_forcibly.get() && force_pct < full_pct;
  const std::int64_t limit_pct = forces_first ? force_pct : full_pct;
  const std::string_view effect =
      log.is_replica() ? "this replica copies no messages" : "sends are rejected";
  if ((health & TENON_HEALTH_DISK_FULL) != 0) {
    out.push_back({Severity::kCritical,
                   "disk_full",
                   used_pct < 0 ? fmt::format("{}, because the storage is full", effect)
                                : fmt::format("{}, because the disk is full: {}% is used, and "
                                              "disk_full_pct is {}",
                                              effect,
                                              used_pct,
                                              full_pct),
                   "add space, or shorten the retention",
                   "retention.md#the-commit-log"});
  } else if (used_pct >= 0 && used_pct > limit_pct - kDiskMarginPct) {
    out.push_back({Severity::kWarning,
                   "disk_filling",
                   fmt::format("{}% of the disk is used; above {}% {}",
                               used_pct,
                               limit_pct,
                               forces_first ? "unexpired messages may be deleted" : effect),
                   "add space, or shorten the retention",
                   "retention.md#the-commit-log"});
  }
  if ((health & TENON_HEALTH_NOT_WRITABLE) != 0) {
    out.push_back({Severity::kCritical,
                   "storage_failed",
                   fmt::format("{}, because the storage cannot write", effect),
                   "look for the disk's error in the log; make room, or repair the disk",
                   "storage.md"});
  } else if ((health & TENON_HEALTH_INDEX_ERROR) != 0) {
    out.push_back({Severity::kWarning,
                   "index_failed",
                   "the key index or a queue cannot be written; key queries may miss messages",
                   "look for the disk's error in the log; make room, or repair the disk",
                   "storage.md"});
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
                   "start a member that has a sound copy, or repair the log from a backup",
                   "storage.md#damage"});
  }
  auto figures = log.figures();
  if (figures["storeDamagedQueue"] > 0) {
    out.push_back({Severity::kCritical,
                   "queue_damaged",
                   "a consume queue does not agree with the commit log",
                   "wait for the broker to rebuild it, and check the disk",
                   "storage.md#damage"});
  }
  if (const double count = figures["storeMisplacedRecords"]; count > 0) {
    out.push_back(
        {Severity::kCritical,
         "records_misplaced",
         fmt::format("{:.0f} stored messages name an offset that another has, and are "
                     "in no queue",
                     count),
         "upgrade all members; if that does not end it, run tenon store resend --misplaced",
         "storage.md#damage"});
  }
}

std::string bounded_text(std::string_view text) {
  return escape_controls(excerpt(text, kPluginTextMaxBytes));
}

void ask_plugin(host::Instance& instance, std::vector<Finding>& out) {
  const Result<> listed = host::list_findings(instance, [&](const tenon_finding& f) {
    out.push_back({.severity = f.severity == TENON_FINDING_CRITICAL ? Severity::kCritical
                                                                    : Severity::kWarning,
                   .id = std::string(host::text(f.id)),
                   .cause = bounded_text(host::text(f.cause)),
                   .remedy = bounded_text(host::text(f.remedy)),
                   .page = bounded_text(host::text(f.page)),
                   .plugin = instance.id()});
  });
  if (listed.has_error()) {
    out.push_back({.id = "findings_invalid",
                   .cause = fmt::format(
                       "findings of {} are left out: {}", instance.id(), listed.error().detail),
                   .remedy = "read the plug-in's status and log, and tell its author",
                   .page = "plugins/findings.md"});
  }
  if (const host::CallFailures last = instance.meter().failures();
      last.count > 0 && std::chrono::steady_clock::now() - last.at < kPluginFailureShown) {
    out.push_back({.id = "plugin_failing",
                   .cause = bounded_text(fmt::format(
                       "{} fails in {}: {}", instance.id(), last.function, last.reason)),
                   .remedy = "repair what the plug-in depends on, or correct it and reload it",
                   .page = "plugins/failures.md"});
  }
}

}  // namespace

Findings::Source store_findings(const Log& log, const RetentionConfig& retention) {
  return [&log, &retention](std::vector<Finding>& out) {
    find_disk_trouble(log, retention, out);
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
                     .remedy = "stop unused consumers, or raise pull.parked_pull_max",
                     .page = "limits.md#many-consumer-groups"});
    }
    if (items.is_incomplete()) {
      out.push_back({.id = "statistics_full",
                     .cause = fmt::format("rates beyond {} statistics are left out", items.max()),
                     .remedy = "delete unused consumer groups, or raise limits.offsets_max",
                     .page = "limits.md#many-consumer-groups"});
    }
  };
}

Findings::Source plugin_findings(host::PluginRegistry& registry) {
  return [&registry](std::vector<Finding>& out) {
    registry.visit_active(
        [&out](const host::PluginInfo&, host::Instance& instance) { ask_plugin(instance, out); });
  };
}

}  // namespace tenon::broker

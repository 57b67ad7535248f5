#include "roles/member_differences.h"

#include "feature/features.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/base/escape.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

namespace tenon::broker {
namespace {

/// The grace is longer than a period, since tools change a setting on one member after the other.
constexpr std::chrono::seconds kDifferenceGrace{4};
constexpr std::chrono::seconds kSilenceGrace{30};
constexpr std::size_t kSettingMaxBytes = 400;

struct SharedSetting {
  std::string_view name{};
  std::string value{};
  std::string_view finding{};
  std::string_view page{};
};

std::vector<SharedSetting> shared_settings(const Mastership& node) {
  const BrokerConfig& c = node.deps().config;
  return {{"release", TENON_VERSION, "release_differs", "upgrading.md"},
          {"replication.plugin", node.replication().id(), "replication_differs", "replication.md"},
          {"send.sync_flush",
           c.sync_flush ? "true" : "false",
           "flush_differs",
           "storage.md#durability"},
          {"features", node.deps().features.ids(), "features_differ", "configuration.md#features"},
          {"send.message_delay_level",
           c.message_delay_level,
           "features_differ",
           "delays-and-transactions.md"},
          {"retention.file_reserved_hours",
           std::to_string(c.retention.file_reserved_hours.get()),
           "retention_differs",
           "retention.md#the-commit-log"},
          {"retention.waiting_reserved_hours",
           std::to_string(c.retention.waiting_reserved_hours.get()),
           "retention_differs",
           "retention.md#the-commit-log"}};
}

void compare_settings(const Mastership& node, const Member& member, std::vector<Finding>& out) {
  const std::string& master = member.address;
  const auto& theirs = member.said.settings;
  if (theirs.empty()) {
    out.push_back({Severity::kWarning,
                   "release_differs",
                   fmt::format("the master {} is an older Tenon or a Java broker, so its settings "
                               "are unknown",
                               master),
                   "finish the upgrade or the migration",
                   "upgrading.md",
                   kDifferenceGrace});
  }
  for (const SharedSetting& own : shared_settings(node)) {
    if (const auto other = theirs.find(own.name);
        other != theirs.end() && other->second != own.value) {
      out.push_back({Severity::kWarning,
                     std::string(own.finding),
                     fmt::format("{} is {} here, but {} on the master {}",
                                 own.name,
                                 quote_if_needed(own.value),
                                 quote_if_needed(excerpt(other->second, kSettingMaxBytes)),
                                 master),
                     "make it the same on all members of the broker group",
                     std::string(own.page),
                     kDifferenceGrace});
    }
  }
}

void compare_clocks(const Clock& clock, const Member& master, std::vector<Finding>& out) {
  const std::int64_t ahead_ms = clock_ahead_of(master, clock.wall_ms(), steady_ms(clock));
  if (master.said.now_ms && std::abs(ahead_ms) > kClockToleranceMs) {
    out.push_back({Severity::kWarning,
                   "clock_differs",
                   fmt::format("this clock is {} s {} that of the master {}",
                               (std::abs(ahead_ms) + 500) / 1000,
                               ahead_ms > 0 ? "ahead of" : "behind",
                               master.address),
                   "synchronise the clocks, for example by NTP",
                   "retention.md#wrong-clocks",
                   kDifferenceGrace});
  }
}

}  // namespace

void write_shared_settings(const Mastership& node, proto::JsonWriter& out) {
  out.key("shared_settings").begin_object();
  for (const SharedSetting& setting : shared_settings(node)) {
    out.member(setting.name, setting.value);
  }
  out.end_object();
}

Findings::Source member_differences(const Mastership& node, const MemberWatch& watch) {
  return [&node, &watch](std::vector<Finding>& out) {
    const std::vector<Member> members = watch.members();
    const auto master = std::ranges::find(members, node.master_address(), &Member::address);
    if (master == members.end()) {
      return;
    }
    if (master->came_ms != 0) {  // what differed last stays a finding while the master is silent
      compare_settings(node, *master, out);
      compare_clocks(node.deps().clock, *master, out);
    }
    if (!master->failure.empty()) {
      out.push_back(
          {Severity::kWarning,
           "master_not_compared",
           fmt::format(
               "the settings of the master {} are unknown: {}", master->address, master->failure),
           "check that its client port can be reached with the account in [peer]",
           "security.md#between-servers",
           kSilenceGrace});
    }
  };
}

}  // namespace tenon::broker

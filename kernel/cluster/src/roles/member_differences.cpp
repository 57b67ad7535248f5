#include "roles/member_differences.h"

#include "feature/features.h"

#include "tenon/base/clock_jumps.h"
#include "tenon/base/escape.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::int64_t kComparePeriodMs = 3'000;
constexpr std::chrono::seconds kCompareTimeout{5};
/// Longer than a period: tools change a setting on one member after the other.
constexpr std::chrono::seconds kDifferenceGrace{4};
constexpr std::chrono::seconds kSilenceGrace{30};
constexpr double kClockToleranceMs = 5'000;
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

/// A role status of the master, and when it was asked for and came by this node's wall clock.
struct MasterAnswer {
  std::string address{};
  std::string body{};
  std::int64_t asked_ms = 0;
  std::int64_t came_ms = 0;
};

Result<std::string> status_body(const Result<net::RpcAnswer>& answer) {
  if (answer.has_error()) {
    return answer.error();
  }
  const proto::Command response = proto::Command::from(*answer.value().command);
  if (response.code == proto::ResponseCode::kRequestCodeNotSupported) {
    return std::string("{}");
  }
  if (response.code != proto::ResponseCode::kSuccess) {
    return Error{Errc::kDenied,
                 fmt::format("code {}, {}", response.code, excerpt(response.remark))};
  }
  return response.body;
}

void compare_settings(const Mastership& node,
                      const std::string& master,
                      proto::JsonNode theirs,
                      std::vector<Finding>& out) {
  if (!theirs.present()) {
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
    if (const proto::JsonNode other = theirs[own.name];
        other.present() && other.string() != own.value) {
      out.push_back({Severity::kWarning,
                     std::string(own.finding),
                     fmt::format("{} is {} here, but {} on the master {}",
                                 own.name,
                                 quote_if_needed(own.value),
                                 quote_if_needed(excerpt(other.string(), kSettingMaxBytes)),
                                 master),
                     "make it the same on all members of the broker group",
                     std::string(own.page),
                     kDifferenceGrace});
    }
  }
}

/// The master has read its clock between request and response, so a slow link is no difference.
void compare_clocks(const MasterAnswer& answer, double master_ms, std::vector<Finding>& out) {
  const double ahead_ms = static_cast<double>(answer.asked_ms) - master_ms;
  const double behind_ms = master_ms - static_cast<double>(answer.came_ms);
  if (std::max(ahead_ms, behind_ms) > kClockToleranceMs) {
    out.push_back({Severity::kWarning,
                   "clock_differs",
                   fmt::format("this clock is {:.0f} s {} that of the master {}",
                               std::max(ahead_ms, behind_ms) / 1000,
                               ahead_ms > behind_ms ? "ahead of" : "behind",
                               answer.address),
                   "synchronise the clocks, for example by NTP",
                   "retention.md#wrong-clocks",
                   kDifferenceGrace});
  }
}

class MasterComparison : public std::enable_shared_from_this<MasterComparison> {
 public:
  explicit MasterComparison(const Mastership& node)
      : node_(node) {}

  void find(std::vector<Finding>& out) {
    const std::string master = node_.current().master ? "" : node_.master_address();
    if (master.empty()) {
      return;
    }
    ask_if_due(master);
    std::unique_lock lock(mutex_);
    const MasterAnswer answer = last_;
    std::string failure = failure_;
    lock.unlock();
    // What differed at the last answer stays a finding while the master is silent.
    if (answer.address == master) {
      const Result<> judged = judge(answer, out);
      failure = judged.has_error() ? judged.error().detail : failure;
    }
    if (!failure.empty()) {
      out.push_back({Severity::kWarning,
                     "master_not_compared",
                     fmt::format("the settings of the master {} are unknown: {}", master, failure),
                     "check that its client port can be reached with the account in [peer]",
                     "security.md#between-servers",
                     kSilenceGrace});
    }
  }

 private:
  void ask_if_due(const std::string& master) {
    const Clock& clock = node_.deps().clock;
    if (steady_ms(clock) < next_ms_) {
      return;
    }
    next_ms_ = steady_ms(clock) + kComparePeriodMs;
    const auto keep = [self = shared_from_this(), &clock, master, asked_ms = clock.wall_ms()](
                          const Result<net::RpcAnswer>& answer) {
      Result<std::string> body = status_body(answer);
      const std::scoped_lock lock(self->mutex_);
      self->failure_ = body.has_error() ? body.error().detail : "";
      if (body.has_value()) {
        self->last_ = {master, std::move(body).value(), asked_ms, clock.wall_ms()};
      }
    };
    proto::Command request;
    request.code = proto::RequestCode::kGetRoleStatus;
    node_.rpc().call(master, std::move(request), kCompareTimeout, keep);
  }

  Result<> judge(const MasterAnswer& answer, std::vector<Finding>& out) const {
    TENON_TRY(const auto status, proto::JsonDocument::parse(answer.body));
    compare_settings(node_, answer.address, status.root()["shared_settings"], out);
    if (const auto master_ms = status.root()["now_ms"].number()) {
      compare_clocks(answer, *master_ms, out);
    }
    return ok();
  }

  const Mastership& node_;
  std::int64_t next_ms_ = 0;  ///< steady; of find()
  std::mutex mutex_;
  MasterAnswer last_{};
  std::string failure_{};  ///< of the last call
};

}  // namespace

void write_shared_settings(const Mastership& node, proto::JsonWriter& out) {
  out.key("shared_settings").begin_object();
  for (const SharedSetting& setting : shared_settings(node)) {
    out.member(setting.name, setting.value);
  }
  out.end_object();
}

Findings::Source member_differences(const Mastership& node) {
  return [comparison = std::make_shared<MasterComparison>(node)](std::vector<Finding>& out) {
    comparison->find(out);
  };
}

}  // namespace tenon::broker

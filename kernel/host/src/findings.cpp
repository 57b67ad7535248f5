#include "tenon/host/findings.h"

#include "tenon/host/call.h"

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

namespace tenon::host {
namespace {

/// Each id is a series in Prometheus.
constexpr std::size_t kFindingsMax = 16;
constexpr std::size_t kFindingIdMaxBytes = 64;

bool is_finding_id(std::string_view id) {
  return !id.empty() && id.size() <= kFindingIdMaxBytes &&
         id.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == std::string_view::npos;
}

/// @return empty if it is valid
std::string_view flaw_of(const tenon_finding& finding) {
  for (const tenon_str& one : {finding.id, finding.cause, finding.remedy, finding.page}) {
    if (one.ptr == nullptr && one.len > 0) {
      return "a text of a finding is NULL";
    }
  }
  if (!is_finding_id(text(finding.id))) {
    return "the id of a finding must be 1 to 64 of the characters a-z, 0-9 and _";
  }
  if (finding.severity != TENON_FINDING_WARNING && finding.severity != TENON_FINDING_CRITICAL) {
    return "a finding has an unknown severity";
  }
  return finding.cause.len == 0 ? "a finding has no cause" : "";
}

struct FindingIntake {
  const std::function<void(const tenon_finding&)>& use;
  std::size_t count = 0;
  std::string_view first_flaw{};

  void take(const tenon_finding* theirs) {
    tenon_finding finding{};
    if (theirs != nullptr) {
      tenon_adopt(&finding, sizeof finding, theirs);
    }
    const std::string_view flaw =
        ++count > kFindingsMax ? "it has more than 16 findings" : flaw_of(finding);
    if (flaw.empty()) {
      use(finding);
    } else if (first_flaw.empty()) {
      first_flaw = flaw;
    }
  }
};

}  // namespace

Result<> list_findings(Instance& instance, const std::function<void(const tenon_finding&)>& use) {
  if (std::ranges::count(instance.plugin().interfaces, TENON_FINDINGS_IID) == 0) {
    return ok();
  }
  TENON_TRY(const auto api, instance.interface<tenon_findings>(TENON_FINDINGS_IID));
  FindingIntake intake{use};
  const auto put = [](void* ctx, const tenon_finding* finding) noexcept {
    static_cast<FindingIntake*>(ctx)->take(finding);
  };
  const tenon_finding_sink sink{sizeof sink, 0, &intake, put};
  const Call call(api.meter->plugin(), "findings", kRequestBudget);
  api->list(api.self, &sink);
  if (!intake.first_flaw.empty()) {
    return Error{Errc::kInvalid, std::string(intake.first_flaw)};
  }
  return ok();
}

}  // namespace tenon::host

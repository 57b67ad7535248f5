#include "report/findings.h"

#include "tenon/base/escape.h"

#include <fmt/format.h>

namespace tenon::app {
namespace {

const char* severity_of(const Finding& finding) {
  return finding.critical ? "critical" : "warning";
}

}  // namespace

std::vector<Finding> findings_in(const proto::JsonNode& status) {
  const proto::JsonNode list = status["findings"];
  if (!list.is_array()) {
    return {unknown_findings("it is an older Tenon, or is starting")};
  }
  std::vector<Finding> findings;
  for (std::size_t i = 0; i < list.size(); ++i) {
    const auto text = [&](const char* key) { return std::string(list.at(i)[key].string()); };
    findings.push_back({.critical = text("severity") != "warning",
                        .id = text("id"),
                        .cause = text("cause"),
                        .remedy = text("remedy"),
                        .page = text("page"),
                        .plugin = text("plugin")});
  }
  return findings;
}

Finding unknown_findings(const std::string& reason) {
  return {.id = "findings_unknown",
          .cause = "its health is unknown: " + reason,
          .remedy = "check it by its log and its metrics",
          .page = "findings.md"};
}

std::string finding_text(const Finding& f, const std::string& indent) {
  const std::string place = f.address.empty() ? "" : fmt::format(" on {} {}", f.broker, f.address);
  const std::string page =
      f.page.empty() ? ""
                     : fmt::format(" ({}{})", f.page.starts_with("http") ? "" : "docs/", f.page);
  return escape_controls(fmt::format("{} {}{}: {}", severity_of(f), f.id, place, f.cause)) + '\n' +
         indent + escape_controls(f.remedy + page);
}

void write_finding(Json& json, const Finding& f) {
  json.begin_object().field("id", f.id).field("severity", severity_of(f)).field("cause", f.cause);
  json.field("remedy", f.remedy).field("page", f.page).field("plugin", f.plugin);
  json.field("broker", f.broker).field("address", f.address).end_object();
}

}  // namespace tenon::app

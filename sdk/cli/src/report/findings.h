// What is wrong, as brokers report it or as the tool sees it itself.
#pragma once

#include "report/json.h"

#include <string>
#include <vector>

namespace tenon::app {

struct Finding {
  bool critical = false;
  std::string id{};
  std::string cause{};
  std::string remedy{};
  std::string page{};
  // Each is empty if the tool has found it.
  std::string broker{};
  std::string address{};
  std::string plugin{};
};

/// Those of a role status. One without a list gives unknown_findings().
std::vector<Finding> findings_in(const proto::JsonNode& status);
/// Stands for the findings of a node that does not tell them.
Finding unknown_findings(const std::string& reason);

/// Two lines, safe for a terminal. The second begins with `indent`.
std::string finding_text(const Finding& finding, const std::string& indent);
void write_finding(Json& json, const Finding& finding);

}  // namespace tenon::app

// tenon cluster status, tenon cluster forget
#include "commands/changes.h"
#include "commands/context.h"
#include "remote/link.h"
#include "report/findings.h"
#include "report/table.h"

#include "tenon/base/escape.h"
#include "tenon/ops/verdict.h"
#include "tenon/proto/codes.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <vector>

namespace tenon::app {
namespace {

struct StatusCommand {
  std::string cluster{};
  bool strict = false;
};

struct ForgetCommand {
  std::string name{};
  Consent consent{};
};

struct NodeStatus : ops::Node {
  const char* state = "up";
  proto::KvTable runtime{};                    ///< empty: no response
  std::optional<std::int64_t> behind_bytes{};  ///< of a replica that can be compared
  bool draining = false;

  /// Rates are "last 10 s, last minute, last 10 minutes": the first.
  double number(const char* key) const {
    const auto found = runtime.find(key);
    return found == runtime.end() ? 0 : std::strtod(found->second.c_str(), nullptr);
  }
  std::int64_t integer(const char* key) const { return static_cast<std::int64_t>(number(key)); }
  const char* role() const { return id == 0 ? "master" : "replica"; }
  const char* json_role() const { return id == 0 ? "master" : "slave"; }
};

struct ClusterStatus {
  ops::Registrations registered{};
  ops::Verdict verdict{};
  std::vector<NodeStatus> nodes{};
};

const char* failed_state(const ops::Failure& why) {
  return why.code == Errc::kDenied && why.response >= 0 ? "DENIED" : "FAILED";
}

/// The length of such a log says nothing about how much of the master's it lacks.
bool has_diverged(const ops::Node& node, const ops::Verdict& verdict) {
  return std::ranges::any_of(verdict.findings, [&](const ops::Finding& finding) {
    return finding.id == "replica_diverged" && finding.address == node.address;
  });
}

/// The figures of the table, which the verdict does not depend on.
std::vector<NodeStatus> read_figures(const ops::CallNode& call, const ops::Verdict& verdict) {
  std::vector<NodeStatus> nodes;
  for (const ops::CheckedNode& checked : verdict.nodes) {
    NodeStatus& node = nodes.emplace_back(NodeStatus{checked});
    node.draining = checked.draining;
    if (!checked.is_up()) {
      node.state = failed_state(checked.status.error());
      continue;
    }
    const auto response = call(node, {proto::RequestCode::kGetBrokerRuntimeInfo});
    if (const auto table = proto::decode_kv_table(response ? response.value().body : "")) {
      node.runtime = table.value();
    }
    node.state = node.draining ? "draining" : "up";
    const NodeStatus& first = *std::ranges::find(nodes, node.name, &ops::Node::name);
    if (node.id != 0 && first.id == 0 && !first.runtime.empty() && !node.runtime.empty() &&
        !has_diverged(node, verdict)) {
      node.behind_bytes = std::max<std::int64_t>(
          first.integer("commitLogMaxOffset") - node.integer("commitLogMaxOffset"), 0);
    }
  }
  return nodes;
}

std::string cluster_json(const ClusterStatus& s) {
  Json json;
  json.begin_object().key("name_servers").begin_array();
  for (const auto& [address, known] : s.registered.name_servers) {
    json.begin_object().field("address", address).field("up", known.has_value()).end_object();
  }
  json.end_array().key("brokers").begin_array();
  for (const NodeStatus& n : s.nodes) {
    json.begin_object().field("cluster", n.cluster).field("name", n.name).field("id", n.id);
    json.field("role", n.json_role()).field("address", n.address).field("up", !n.runtime.empty());
    if (!n.runtime.empty()) {
      json.field("in_per_s", n.number("putTps")).field("out_per_s", n.number("getTransferedTps"));
      json.field("log_min", n.integer("commitLogMinOffset"));
      json.field("log_end", n.integer("commitLogMaxOffset"));
      json.field("disk_ratio", n.number("commitLogDiskRatio"));
      json.field("started_ms", n.integer("bootTimestamp")).field("draining", n.draining);
    }
    if (n.behind_bytes) {
      json.field("behind_bytes", *n.behind_bytes);
    }
    json.end_object();
  }
  ops::write_verdict(json.end_array().writer(), s.verdict);
  return escape_controls(json.end_object().text());
}

std::string cluster_text(const ClusterStatus& s) {
  Table name_servers({"NAME SERVER", "STATE"});
  for (const auto& [address, known] : s.registered.name_servers) {
    name_servers.add(address, known ? "up" : failed_state(known.error()));
  }
  Table brokers({"CLUSTER",
                 "BROKER",
                 ">ID",
                 "ROLE",
                 "ADDRESS",
                 "STATE",
                 ">IN/S",
                 ">OUT/S",
                 ">LOG",
                 ">BEHIND",
                 ">DISK"});
  const auto size = [](std::int64_t bytes) { return size_text(static_cast<std::uint64_t>(bytes)); };
  for (const NodeStatus& n : s.nodes) {
    const auto cell = [&](const std::string& text) { return n.runtime.empty() ? "-" : text; };
    brokers.add(n.cluster,
                n.name,
                n.id,
                n.role(),
                n.address,
                n.state,
                cell(three_digits(n.number("putTps"))),
                cell(three_digits(n.number("getTransferedTps"))),
                cell(size(n.integer("commitLogMaxOffset") - n.integer("commitLogMinOffset"))),
                n.behind_bytes ? size(*n.behind_bytes) : "-",
                cell(fmt::format("{:.0f}%", 100 * n.number("commitLogDiskRatio"))));
  }
  for (const ops::Node& group : s.verdict.absent_groups) {
    brokers.add(group.cluster, group.name, "-", "-", "-", "ABSENT", "-", "-", "-", "-", "-");
  }
  for (const ops::AbsentMember& m : s.verdict.absent) {
    const std::string& address = m.raft_address.empty() ? m.address : m.raft_address;
    brokers.add(m.cluster,
                m.name,
                m.id,
                "-",
                address.empty() ? "-" : address,
                "ABSENT",
                "-",
                "-",
                "-",
                "-",
                "-");
  }
  return name_servers.text() + (s.nodes.empty() ? "" : "\n\n" + brokers.text());
}

void print_findings(const std::vector<ops::Finding>& findings) {
  constexpr std::size_t kShownOfAnId = 20;
  std::map<std::string, std::size_t> counts;
  for (const ops::Finding& finding : findings) {
    if (++counts[finding.id] <= kShownOfAnId) {
      print_note(finding_text(finding, "       "));
    }
  }
  for (const auto& [id, count] : counts) {
    if (count > kShownOfAnId) {
      print_note(fmt::format("and {} more of {}", count - kShownOfAnId, id));
    }
  }
}

int cluster_status(const Context& context, const StatusCommand& o) {
  Cluster cluster(connect(context).value(), context.access);
  ClusterStatus status{cluster.registrations(o.cluster)};
  const ops::Verdict& verdict = status.verdict = ops::check_cluster(
      cluster.node_caller(), status.registered, {.cluster = o.cluster, .masters = &cluster});
  status.nodes = read_figures(cluster.node_caller(), verdict);
  print_line(context.json ? cluster_json(status) : cluster_text(status));
  print_findings(verdict.findings);
  if (context.access.credentials.empty() &&
      std::ranges::count(verdict.findings, "access_denied", &ops::Finding::id) > 0) {
    print_note("give an account with --credentials-file");
  }
  const auto is_silent = [](const ops::NameServerView& server) {
    return server.nodes.has_error() && server.nodes.error().response < 0;
  };
  if (const std::string_view hint = dev_hint(context.access);
      !hint.empty() && std::ranges::all_of(status.registered.name_servers, is_silent)) {
    print_note(hint);
  }
  return (o.strict ? verdict.findings.empty() : verdict.problems.empty()) ? kExitOk : kExitFailed;
}

int forget_broker_group(const Context& context, const ForgetCommand& o) {
  Cluster cluster(connect(context).value(), context.access);
  ops::Cluster brokers = cluster.registered_brokers();
  const ops::Plan plan =
      must(ops::plan_forgetting(cluster.node_caller(), cluster.registrations().nodes, o.name));
  if (!carry_out(context, o.consent, brokers, plan)) {
    return kExitOk;
  }
  return print_line(context.json
                        ? Json().begin_object().field("forgotten", o.name).end_object().text()
                        : o.name + " is forgotten");
}

}  // namespace

void add_cluster(CLI::App& app, Context& context) {
  const auto o = std::make_shared<StatusCommand>();
  CLI::App* cluster = app.add_subcommand("cluster", "Look at name servers and brokers");
  cluster->require_subcommand(1);
  CLI::App* status = cluster->add_subcommand(
      "status", "Role, rates, log size and disk of each broker; exit code 1 if something is wrong");
  status->add_option("--cluster", o->cluster, "Only this cluster");
  status->add_flag("--strict", o->strict, "Exit code 1 for any finding");
  set_run(*status, context, o, cluster_status);
  const auto gone = std::make_shared<ForgetCommand>();
  CLI::App* forget =
      cluster->add_subcommand("forget", "Stop reporting a retired broker group as missing");
  forget->add_option("NAME", gone->name, "Name of the broker group")->required();
  add_consent(*forget, gone->consent);
  set_run(*forget, context, gone, forget_broker_group);
}

}  // namespace tenon::app

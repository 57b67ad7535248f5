// tenon cluster status
#include "commands/changes.h"
#include "commands/context.h"
#include "remote/link.h"
#include "report/findings.h"
#include "report/table.h"

#include "tenon/base/name_servers.h"
#include "tenon/base/text.h"
#include "tenon/ops/definitions.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/registration.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

namespace tenon::app {
namespace {

struct StatusCommand {
  std::string cluster{};
  bool strict = false;
};

struct NodeStatus {
  std::string cluster{};
  std::string name{};
  std::int64_t id = 0;
  std::string address{};
  proto::KvTable runtime{};                    ///< empty: no response
  std::optional<std::int64_t> behind_bytes{};  ///< of a replica whose master has responded
  bool draining = false;

  /// Rates are "last 10 s, last minute, last 10 minutes": the first.
  double number(const char* key) const {
    const auto found = runtime.find(key);
    return found == runtime.end() ? 0 : std::strtod(found->second.c_str(), nullptr);
  }
  std::int64_t integer(const char* key) const { return static_cast<std::int64_t>(number(key)); }
  const char* role() const { return id == 0 ? "master" : "replica"; }
  const char* json_role() const { return id == 0 ? "master" : "slave"; }
  auto key() const { return std::tie(cluster, name, id, address); }
};

/// A member of a broker group that is in no route.
struct AbsentMember {
  std::string cluster{};
  std::string name{};
  std::int64_t id = 0;
  std::string raft_address{};     ///< empty without a leader
  std::int64_t last_seen_ms = 0;  ///< 0: unknown
  std::string address{};          ///< of a classic replica
};

struct Trouble;

struct ClusterStatus {
  std::map<std::string, bool> name_servers{};  ///< address → it responds
  std::vector<NodeStatus> nodes{};
  std::vector<AbsentMember> absent{};
  std::vector<Finding> findings{};
  // Of those that the tool has found, the causes. Only problems fail a check that is not strict.
  std::vector<std::string> problems{};
  std::vector<std::string> warnings{};
  std::vector<std::string> differences{};

  void add(const Trouble& trouble, const std::string& cause);
};

struct Trouble {
  std::vector<std::string> ClusterStatus::* causes = nullptr;
  const char* id = "";
  const char* remedy = "";
  const char* page = "";
};

constexpr Trouble kNoResponse{&ClusterStatus::problems,
                              "no_response",
                              "start it; check the network, TLS and the account",
                              "troubleshooting.md#a-client-cannot-connect"};
constexpr Trouble kNotRouted{&ClusterStatus::problems,
                             "not_routed",
                             "start the broker with the addresses of all name servers; a new Raft "
                             "group also needs tenon raft init",
                             "addresses.md"};
constexpr Trouble kNoMaster{&ClusterStatus::problems,
                            "no_master",
                            "start the master or a majority of the members, or promote a replica",
                            "replication.md#when-the-master-changes"};
constexpr Trouble kMemberLacking{
    &ClusterStatus::warnings,
    "replica_out_of_sync",
    "start the replica if it is down; else tenon broker status on it says what holds it up",
    "replication.md"};
constexpr Trouble kMemberUnfit{&ClusterStatus::warnings,
                               "member_unfit",
                               "upgrade it, and give it the same plug-ins",
                               "upgrading.md"};
constexpr Trouble kNotChecked{&ClusterStatus::warnings,
                              "not_checked",
                              "check the network and the rights of the account",
                              "tool.md#cluster-status"};
constexpr Trouble kDefinitionsDiffer{&ClusterStatus::differences,
                                     "definitions_differ",
                                     "correct it with tenon apply",
                                     "definitions.md"};

void ClusterStatus::add(const Trouble& trouble, const std::string& cause) {
  (this->*trouble.causes).push_back(cause);
  findings.push_back({trouble.causes == &ClusterStatus::problems,
                      trouble.id,
                      cause,
                      trouble.remedy,
                      trouble.page});
}

/// Name servers do not know each other, so each is asked, and a broker that one of them lacks counts.
void ask_name_servers(BrokerLink& link,
                      const Context& context,
                      const StatusCommand& o,
                      ClusterStatus& s) {
  std::map<std::string, std::set<std::string>> known;
  std::set<std::string> all;
  for (const std::string& address :
       each_name_server(split_name_servers(context.access.namesrv), BrokerLink::kTimeout)) {
    const auto body = link.body(address,
                                proto::RequestCode::kGetBrokerClusterInfo,
                                {{std::string(proto::registration::kNodesOnly), "true"}});
    const auto info = body ? proto::decode_cluster_info(body.value()) : body.error();
    s.name_servers[address] = info.has_value();
    if (!info) {
      s.add(kNoResponse, info.error().detail);
      continue;
    }
    std::set<std::string>& addresses = known[address];
    for (const auto& [name, broker] : info.value().brokers) {
      for (const auto& [id, at] : broker.addrs) {
        if ((o.cluster.empty() || o.cluster == broker.cluster) && addresses.insert(at).second &&
            all.insert(at).second) {
          s.nodes.push_back({broker.cluster, name, id, at});
        }
      }
    }
  }
  for (const auto& [address, addresses] : known) {
    for (const std::string& broker : all) {
      if (!addresses.contains(broker)) {
        s.add(kNotRouted, fmt::format("name server {} does not know broker {}", address, broker));
      }
    }
  }
  if (!known.empty() && all.empty()) {
    s.add(kNotRouted,
          o.cluster.empty() ? "no broker is registered"
                            : "no broker is registered in cluster " + o.cluster);
  }
}

void ask_brokers(BrokerLink& link, ClusterStatus& s) {
  std::sort(s.nodes.begin(), s.nodes.end(), [](const auto& a, const auto& b) {
    return a.key() < b.key();
  });
  const NodeStatus* first =
      nullptr;  // of the nodes with one broker name: the master if there is one
  for (NodeStatus& node : s.nodes) {
    const auto body = link.body(node.address, proto::RequestCode::kGetBrokerRuntimeInfo);
    const auto table = body ? proto::decode_kv_table(body.value()) : body.error();
    if (table) {
      node.runtime = table.value();
    } else {
      s.add(kNoResponse, table.error().detail);
    }
    if (first == nullptr || first->name != node.name) {
      first = &node;
      if (node.id != 0) {
        s.add(kNoMaster, fmt::format("{} has no master", node.name));
      }
    } else if (table && first->id == 0 && !first->runtime.empty()) {
      node.behind_bytes = std::max<std::int64_t>(
          first->integer("commitLogMaxOffset") - node.integer("commitLogMaxOffset"), 0);
    }
  }
}

/// @param view  the role status of the master, or else of another node
/// @param routed  ids of the nodes that are in routes
void check_raft_members(const NodeStatus& node,
                        proto::JsonNode view,
                        const std::set<std::string>& routed,
                        ClusterStatus& s) {
  std::map<std::string, proto::JsonNode> members;
  for (const char* key : {"voters", "learners"}) {
    for (const std::string& id : split_list(view["details"][key].string(), ", ")) {
      members.try_emplace(id);
    }
  }
  for (std::size_t i = 0; node.id == 0 && i < view["peers"].size(); ++i) {
    members[std::string(view["peers"].at(i)["id"].string())] = view["peers"].at(i);
  }
  for (const auto& [id, peer] : members) {
    const std::string_view state = peer["state"].string();
    const std::int64_t seen_ms = peer["last_seen_ms"].integer().value_or(0);
    const bool absent = !routed.contains(id);
    const std::string member = fmt::format("member {} of {}", id, node.name);
    if (absent) {
      s.absent.push_back({node.cluster,
                          node.name,
                          proto::parse_long(id).value_or(0),
                          std::string(peer["address"].string()),
                          seen_ms});
    }
    if (state == "connecting") {
      s.add(kMemberLacking,
            member + " is down or cut off" +
                (seen_ms == 0 ? "" : ", last seen " + time_text(seen_ms)));
    } else if (peer.present() && state != "in-sync") {
      s.add(kMemberLacking, fmt::format("{} is not in sync: {}", member, state));
    } else if (absent) {
      s.add(kMemberLacking, member + " is down or not registered");
    }
  }
}

/// A master knows the connections that take its log only by their hosts, so they are counted.
/// @param nodes  those in routes, the master first
void check_replicas(const std::vector<NodeStatus*>& nodes, proto::JsonNode view, ClusterStatus& s) {
  const NodeStatus& master = *nodes.front();
  std::map<std::int64_t, AbsentMember> absent;
  for (std::size_t i = 0; i < view["known_slaves"].size(); ++i) {
    const proto::JsonNode replica = view["known_slaves"].at(i);
    const std::int64_t id = replica["id"].integer().value_or(0);
    const std::int64_t seen_ms = replica["last_seen_ms"].integer().value_or(0);
    // One that has moved keeps its id.
    if (std::ranges::count(nodes, id, &NodeStatus::id) == 0 && seen_ms >= absent[id].last_seen_ms) {
      absent[id] = {
          master.cluster, master.name, id, "", seen_ms, std::string(replica["address"].string())};
    }
  }
  for (const auto& [id, replica] : absent) {
    s.absent.push_back(replica);
    s.add(kMemberLacking,
          fmt::format("member {} of {} is down or not registered, last seen {}",
                      id,
                      master.name,
                      time_text(replica.last_seen_ms)));
  }
  const proto::JsonNode peers = view["peers"];
  for (std::size_t i = 0; i < peers.size(); ++i) {
    if (const std::string_view state = peers.at(i)["state"].string(); state != "in-sync") {
      s.add(kMemberLacking,
            fmt::format("member {} of {} is not in sync: {}",
                        peers.at(i)["id"].string(),
                        master.name,
                        state));
    }
  }
  if (peers.size() + 1 < nodes.size()) {
    s.add(kMemberLacking,
          fmt::format("{} has {} registered, but {} connected to its master",
                      master.name,
                      ops::counted(std::ssize(nodes) - 1, "replica"),
                      peers.size()));
  }
}

/// Adds the findings of a node. @return its role status
Result<proto::JsonDocument> ask_node(BrokerLink& link, const NodeStatus& node, ClusterStatus& s) {
  auto status = node.runtime.empty() ? Error{Errc::kNotReady, "it cannot be asked"}
                                     : link.status(node.address);
  std::vector<Finding> found;
  if (status) {
    found = findings_in(status.value().root());
  } else {
    const bool java = status.error().code == Errc::kUnsupported;
    found.push_back(unknown_findings(java ? "it is not a Tenon broker" : status.error().detail));
  }
  for (Finding& finding : found) {
    finding.broker = node.name;
    finding.address = node.address;
    s.findings.push_back(std::move(finding));
  }
  return status;
}

/// Name servers forget a node that has died; its broker group does not.
void ask_members(BrokerLink& link, ClusterStatus& s) {
  std::map<std::string, std::vector<NodeStatus*>> groups;
  for (NodeStatus& node : s.nodes) {
    groups[node.name].push_back(&node);
  }
  for (const auto& [name, nodes] : groups) {
    std::map<const NodeStatus*, Result<proto::JsonDocument>> statuses;
    for (const NodeStatus* const node : nodes) {
      statuses.emplace(node, ask_node(link, *node, s));
    }
    const auto asked =
        std::ranges::find_if(nodes, [](const NodeStatus* n) { return !n->runtime.empty(); });
    if (asked == nodes.end()) {
      continue;
    }
    const auto& status = statuses.at(*asked);
    if (!status) {
      if (status.error().code != Errc::kUnsupported) {
        s.add(kNotChecked,
              fmt::format("the members of {} are unknown: {}", name, status.error().detail));
      }
      continue;
    }
    const proto::JsonNode view = status.value().root();
    std::set<std::string> routed{std::string(view["details"]["node"].string())};
    for (NodeStatus* const node : nodes) {
      routed.insert(std::to_string(node->id));
      node->draining = view["draining_since_ms"].integer().value_or(0) != 0;
    }
    if (const std::string_view why = view["details"]["must_not_be_master"].string(); !why.empty()) {
      s.add(kMemberUnfit,
            fmt::format("{} has a member that must not become master: {}", name, why));
    }
    if (view["details"]["voters"].present()) {
      check_raft_members(**asked, view, routed, s);
    } else if ((*asked)->id == 0) {
      check_replicas(nodes, view, s);
    }
  }
}

void compare_broker_groups(const Context& context, ClusterStatus& s) {
  std::map<std::string, std::vector<ops::Broker>> clusters;
  for (const NodeStatus& node : s.nodes) {
    if (node.id == 0 && !node.runtime.empty()) {
      clusters[node.cluster].push_back({node.name, node.address});
    }
  }
  for (const auto& [name, masters] : clusters) {
    if (masters.size() < 2) {
      continue;
    }
    try {
      Cluster cluster(connect(context).value(), context.access);
      ops::Cluster brokers = cluster.brokers_at(masters);
      for (const std::string& one :
           ops::differences_between(must(ops::read_definitions(brokers)))) {
        s.add(kDefinitionsDiffer, one);
      }
      must(brokers.demand_all());
    } catch (const sdk::ResultError& problem) {
      s.add(kNotChecked,
            fmt::format("the broker groups of {} are not all compared: {}",
                        name,
                        explain(problem.error(), context.access)));
    }
  }
}

std::string cluster_json(const ClusterStatus& s) {
  Json json;
  json.begin_object().field("healthy", s.problems.empty()).key("name_servers").begin_array();
  for (const auto& [address, up] : s.name_servers) {
    json.begin_object().field("address", address).field("up", up).end_object();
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
  json.end_array().key("absent_members").begin_array();
  for (const AbsentMember& m : s.absent) {
    json.begin_object().field("cluster", m.cluster).field("name", m.name).field("id", m.id);
    if (!m.raft_address.empty()) {
      json.field("raft_address", m.raft_address);
    }
    if (!m.address.empty()) {
      json.field("address", m.address);
    }
    if (m.last_seen_ms != 0) {
      json.field("last_seen_ms", m.last_seen_ms);
    }
    json.end_object();
  }
  for (const auto& [key, texts] : {std::pair("problems", &s.problems),
                                   std::pair("warnings", &s.warnings),
                                   std::pair("differences", &s.differences)}) {
    json.end_array().key(key).begin_array();
    for (const std::string& text : *texts) {
      json.value(text);
    }
  }
  json.end_array().key("findings").begin_array();
  for (const Finding& finding : s.findings) {
    write_finding(json, finding);
  }
  return json.end_array().end_object().text();
}

std::string cluster_text(const ClusterStatus& s) {
  Table name_servers({"NAME SERVER", "STATE"});
  for (const auto& [address, up] : s.name_servers) {
    name_servers.add(address, up ? "up" : "FAILED");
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
                n.runtime.empty() ? "FAILED"
                : n.draining      ? "draining"
                                  : "up",
                cell(three_digits(n.number("putTps"))),
                cell(three_digits(n.number("getTransferedTps"))),
                cell(size(n.integer("commitLogMaxOffset") - n.integer("commitLogMinOffset"))),
                n.behind_bytes ? size(*n.behind_bytes) : "-",
                cell(fmt::format("{:.0f}%", 100 * n.number("commitLogDiskRatio"))));
  }
  for (const AbsentMember& m : s.absent) {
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

void print_findings(const std::vector<Finding>& findings) {
  constexpr std::size_t kShownOfAnId = 20;
  std::map<std::string, std::size_t> counts;
  for (const Finding& finding : findings) {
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
  auto link = BrokerLink::open(context.access);
  if (!link) {
    return failed(context, link.error().detail);
  }
  ClusterStatus status;
  ask_name_servers(link.value(), context, o, status);
  ask_brokers(link.value(), status);
  ask_members(link.value(), status);
  compare_broker_groups(context, status);
  std::ranges::stable_partition(status.findings, &Finding::critical);
  print_line(context.json ? cluster_json(status) : cluster_text(status));
  print_findings(status.findings);
  return (o.strict ? status.findings.empty() : status.problems.empty()) ? kExitOk : kExitFailed;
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
}

}  // namespace tenon::app

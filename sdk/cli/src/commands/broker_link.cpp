#include "commands/broker_link.h"

#include "remote/cluster.h"
#include "report/findings.h"

#include "tenon/base/escape.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <utility>
#include <vector>

namespace tenon::app {
namespace {

std::string peer_line(const proto::JsonNode& peer) {
  const std::string_view kind = peer["master"].boolean().value_or(false)    ? "master"
                                : peer["learner"].boolean().value_or(false) ? "learner"
                                                                            : "replica";
  const bool known = peer["lag_known"].boolean().value_or(false);
  return fmt::format("\n  {:<8} {:<15} {:<22} {:<12} {:>14} {:>13}",
                     kind,
                     peer["id"].string(),
                     escape_controls(peer["address"].string()),
                     peer["state"].string(),
                     known ? peer["lag_bytes"].dump() : "unknown",
                     known ? peer["lag_ms"].dump() + " ms" : "unknown");
}

std::string role_text(const proto::JsonNode& status) {
  const std::string_view plugin = status["plugin"].string();
  const bool is_master = status["role"].string() == "master";
  std::string out = fmt::format("{}: {} (id {}), epoch {}, {}",
                                status["name"].string(),
                                is_master ? "master" : "replica",
                                status["id"].dump(),
                                status["epoch"].dump(),
                                plugin.empty() ? "no replication" : plugin);
  if (!is_master) {
    const std::string_view master = status["master"].string();
    out += fmt::format("\nmaster         {}", master.empty() ? "unknown" : master);
  }
  if (const std::int64_t since_ms = status["draining_since_ms"].integer().value_or(0)) {
    out += "\ndraining       since " + time_text(since_ms);
  }
  const proto::JsonNode log = status["log"];
  out += fmt::format("\nlog            {} to {}, durable {}, visible {}",
                     log["min"].dump(),
                     log["end"].dump(),
                     log["durable"].dump(),
                     log["committed"].dump());
  for (std::size_t i = 0; i < status["damage"].size(); ++i) {
    const proto::JsonNode range = status["damage"].at(i);
    out += fmt::format("\ndamaged        {} bytes at {}, not served until they are repaired",
                       range["bytes"].dump(),
                       range["offset"].dump());
  }
  if (status["details"].size() > 0) {
    out += '\n' + pairs_text(status["details"]);
  }
  return out;
}

std::string peers_text(const proto::JsonNode& status) {
  std::string out;
  const proto::JsonNode peers = status["peers"];
  if (peers.size() > 0) {
    out += fmt::format("\n  {:<8} {:<15} {:<22} {:<12} {:>14} {:>13}",
                       "PEER",
                       "ID",
                       "ADDRESS",
                       "STATE",
                       "LAG BYTES",
                       "LAG TIME");
  } else if (!status["plugin"].string().empty()) {
    out += "\nno peer is connected";
  }
  for (std::size_t i = 0; i < peers.size(); ++i) {
    out += peer_line(peers.at(i));
  }
  return out;
}

}  // namespace

int show_result(const Context& context,
                const std::function<Result<proto::JsonDocument>(BrokerLink&)>& use,
                const std::function<std::string(const proto::JsonNode&)>& text) {
  auto link = BrokerLink::open(context.access);
  if (!link) {
    return failed(context, link.error().detail);
  }
  const auto result = use(link.value());
  if (!result) {
    return failed(context, result.error().detail);
  }
  return print_line(context.json ? result.value().root().dump() : text(result.value().root()));
}

std::string pairs_text(const proto::JsonNode& object) {
  std::string out;
  for (std::size_t i = 0; i < object.size(); ++i) {
    const auto member = object.member(i);
    out += fmt::format(
        "{}{:<14} {}", i == 0 ? "" : "\n", member.first, escape_controls(member.second.string()));
  }
  return out.empty() ? "done" : out;
}

std::string status_text(const proto::JsonNode& status) {
  return role_text(status) + peers_text(status);
}

std::string status_and_findings_text(const proto::JsonNode& status) {
  const std::string indent(15, ' ');
  std::string findings;
  for (const ops::Finding& finding : ops::findings_in(status)) {
    findings += "\nfinding        " + finding_text(finding, indent);
  }
  return role_text(status) + (findings.empty() ? "\nfindings       none" : findings) +
         peers_text(status);
}

std::optional<std::string> chosen_broker(const Context& context, const std::string& address) {
  if (!address.empty()) {
    return address;
  }
  Cluster cluster(connect(context).value(), context.access);
  std::string last;
  std::vector<std::string> choices;
  for (const auto all = cluster.admin().brokers().value(); const sdk::BrokerInfo& broker : all) {
    for (const auto& [id, node] : broker.addresses) {
      last = node;
      choices.push_back(
          fmt::format("{} ({}, {})", node, broker.name, id == 0 ? "master" : "replica"));
    }
  }
  for (const ops::Cluster all = cluster.brokers(); const ops::Broker& broker : all.brokers()) {
    if (broker.unregistered) {
      choices.push_back(broker.name + " (down)");
    }
  }
  if (choices.size() == 1 && !last.empty()) {
    return last;
  }
  failed(context,
         choices.empty()
             ? "--broker is required, because no broker is registered at the name server"
             : escape_controls(fmt::format("--broker is required, because there are several: {}",
                                           fmt::join(choices, ", "))),
         kExitUsage);
  return std::nullopt;
}

void require_broker(CLI::App& command) {
  command.get_option("--broker")->description("The broker, host:port")->required();
}

CLI::App* add_broker_command(CLI::App& parent,
                             Context& context,
                             const std::string& name,
                             const std::string& help,
                             const std::shared_ptr<std::string>& address,
                             std::function<int()> run) {
  CLI::App* command = parent.add_subcommand(name, help);
  command->add_option("--broker", *address, "The broker, host:port; default: the only one");
  set_run(
      *command, context, address, [run = std::move(run)](const Context& with, std::string& given) {
        given = chosen_broker(with, given).value_or("");
        return given.empty() ? kExitUsage : run();
      });
  return command;
}

}  // namespace tenon::app

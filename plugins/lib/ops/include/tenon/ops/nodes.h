// The single servers of a cluster. Most jobs need only the masters; see cluster.h.
#pragma once

#include "tenon/ops/cluster.h"

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <vector>

namespace tenon::ops {

/// A name server has only the address.
struct Node {
  std::string cluster{};
  std::string name{};  ///< of its broker group
  std::int64_t id = 0;
  std::string address{};
  friend auto operator<=>(const Node&, const Node&) = default;
};

/// Gives any response, or kCancelled for a node that may not be asked. Thread: any.
using CallNode = std::function<Result<proto::Command>(const Node&, const Request&)>;

/// Asks all at once. @return the body of each successful response, in the order of the nodes
std::vector<Result<std::string>> ask_nodes(const CallNode& call,
                                           const std::vector<Node>& nodes,
                                           const Request& request);

struct NameServerView {
  std::string address{};
  Result<std::set<std::string>> nodes;  ///< their addresses
};

struct Registrations {
  std::vector<NameServerView> name_servers{};
  std::vector<Node> nodes{};  ///< that any of them knows, sorted
};

/// Name servers do not know each other, so each is asked. @param cluster  empty: all
Registrations read_registrations(const CallNode& call,
                                 const std::vector<std::string>& name_servers,
                                 const std::string& cluster = {});

}  // namespace tenon::ops

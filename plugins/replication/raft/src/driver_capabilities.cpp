// A node that lacks a capability on which the broker's tables rely would do harm as the leader. It
// is not added or promoted, and gets neither a vote nor the leadership. A member still takes entries
// and votes, so the group keeps its majority, unless it could not read the messages.
#include "driver.h"

#include "tenon/abi/host.h"
#include "tenon/proto/inner_batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace tenon::raft {
namespace {

constexpr const char* kCompression = "batch.compression";

bool names_compression(const std::vector<std::string>& names) {
  return std::find(names.begin(), names.end(), kCompression) != names.end();
}

bool reads_batches(const Peer& node) {
  return node.capabilities_hold && node.capabilities && names_compression(*node.capabilities);
}

bool has_packed_batch(std::span<const std::byte> records) {
  proto::MessageView record;
  while (!records.empty() && proto::decode_message(records, record).has_value()) {
    if (proto::is_packed_batch(record)) {
      return true;
    }
    records = records.subspan(static_cast<std::size_t>(record.total_bytes));
  }
  return false;
}

}  // namespace

std::string Driver::missing_capabilities_of(NodeId id) const {
  const auto& has = peer(id).capabilities;
  std::string names;
  for (const std::string& name : capabilities_.needed) {
    if (has && std::find(has->begin(), has->end(), name) == has->end()) {
      names.append(names.empty() ? "" : ", ").append(name);
    }
  }
  if (names.empty() && found_batches_ && has && !names_compression(*has)) {
    names = kCompression;
  }
  return names.empty() ? names : fmt::format("node {} does not support {}", id, names);
}

void Driver::guard_log(const Capabilities& capabilities) {
  has_compressed_batches_.store(names_compression(capabilities.needed));
}

bool Driver::may_misread_log(NodeId id) const {
  return (found_batches_ || has_compressed_batches_.load()) && !reads_batches(peer(id));
}

bool Driver::holds_back(const Message& append) {
  if (reads_batches(peer(append.to))) {
    return false;
  }
  const bool is_current = append.term == led_term_;
  auto rest = std::as_bytes(std::span(append.payload.view));
  for (const Entry& entry : append.entries) {
    const auto bytes = rest.first(std::min<std::size_t>(entry.payload_bytes(), rest.size()));
    if (entry.kind == Kind::kData && has_compressed_batches_.load()) {
      return true;
    }
    if (entry.kind == Kind::kData && !(serving_ && is_current) && has_packed_batch(bytes)) {
      found_batches_ |= is_current;
      return true;
    }
    rest = rest.subspan(bytes.size());
  }
  return false;
}

Driver::CommandResult Driver::not_capable(NodeId id) const {
  const std::string lack = missing_capabilities_of(id);
  if (lack.empty()) {
    return {};
  }
  return std::pair<std::int32_t, std::string>(
      TENON_CONFLICT, lack + ", which is in use; upgrade it, and give it the same plug-ins");
}

std::string Driver::missing_capabilities() const {
  std::string all;
  for (const auto& known : peers_) {
    if (const std::string lack = missing_capabilities_of(known.first);
        !lack.empty() && is_present(known.first)) {
      all.append(all.empty() ? "" : "; ").append(lack);
    }
  }
  return all;
}

void Driver::log_missing_capabilities() {
  const std::string all = missing_capabilities();
  if (std::exchange(logged_missing_capabilities_, all) != all && !all.empty()) {
    env_.broker.log(TENON_LOG_WARN,
                    "a node is neither added nor elected until it is upgraded and has the same "
                    "plug-ins: " +
                        all);
  }
}

}  // namespace tenon::raft

#include "capability_guard.h"

#include "tenon/abi/host.h"
#include "tenon/proto/inner_batch.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>
#include <utility>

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

std::string CapabilityGuard::missing_capabilities_of(NodeId id) const {
  const auto& has = peers_.of(id).capabilities;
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

std::string CapabilityGuard::missing_capabilities() const {
  std::string all;
  for (const auto& known : peers_) {
    if (const std::string lack = missing_capabilities_of(known.first);
        !lack.empty() && peers_.is_present(known.first)) {
      all.append(all.empty() ? "" : "; ").append(lack);
    }
  }
  return all;
}

void CapabilityGuard::log_missing_capabilities() {
  const std::string all = missing_capabilities();
  if (std::exchange(logged_missing_capabilities_, all) != all && !all.empty()) {
    node_.env.broker.log(
        TENON_LOG_WARN,
        "a node is neither added nor elected until it is upgraded and has the same "
        "plug-ins: " +
            all);
  }
}

void CapabilityGuard::guard_log(const Capabilities& capabilities) {
  has_compressed_batches_.store(names_compression(capabilities.needed));
}

bool CapabilityGuard::may_misread_log(NodeId id) const {
  return (found_batches_ || has_compressed_batches_.load()) && !reads_batches(peers_.of(id));
}

bool CapabilityGuard::holds_back(const Message& append) {
  if (reads_batches(peers_.of(append.to))) {
    return false;
  }
  const bool is_current = append.term == node_.led_term;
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

}  // namespace tenon::raft

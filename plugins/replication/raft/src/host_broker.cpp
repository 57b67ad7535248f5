#include "host_broker.h"

#include "codec.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace tenon::raft {

namespace {

tenon_bytes abi_bytes(std::string_view bytes) {
  return {reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()};
}

}  // namespace

HostBroker::HostBroker(plugin::Host& host,
                       const StorageLog& log,
                       NodeId node,
                       std::function<void()> before_role)
    : host_(host),
      log_(log),
      node_(node),
      before_role_(std::move(before_role)) {}

std::uint64_t HostBroker::uncommitted_bytes() const {
  const std::uint64_t end = log_.frame_end();
  return end - std::min(end, committed_.load(std::memory_order_relaxed));
}

bool HostBroker::submit(Bytes change, std::uint64_t token) {
  const std::scoped_lock lock(mutex_);
  if (leading()) {
    changes_.push_back({log_.frame_end(), token, std::move(change)});
  }
  return leading();
}

std::uint64_t HostBroker::take_backlog(std::deque<Change>& changes) {
  const std::scoped_lock lock(mutex_);
  std::move(changes_.begin(), changes_.end(), std::back_inserter(changes));
  changes_.clear();
  return log_.frame_end();
}

void HostBroker::lead(std::uint64_t term) {
  for (auto& end : batch_ends_) {
    end.store(0, std::memory_order_relaxed);
  }
  last_term_led_ = term;
  leading_ = true;
  tell_role(TENON_ROLE_MASTER, term, node_, {});
}

void HostBroker::follow(std::uint64_t term,
                        NodeId leader,
                        const std::string& leader_address,
                        bool outsider) {
  tell_role(outsider ? std::uint32_t{TENON_ROLE_OUTSIDER} : std::uint32_t{TENON_ROLE_REPLICA},
            term,
            leader,
            leader_address);
}

bool HostBroker::is_registered() {
  tenon_node_info info{};
  info.size = sizeof info;
  api().broker(host_.ctx(), &info);
  return (info.flags & TENON_NODE_REGISTERED) != 0;
}

void HostBroker::tell_role(std::uint32_t role,
                           std::uint64_t term,
                           NodeId leader,
                           std::string_view leader_address) {
  const std::string self_id = std::to_string(node_);
  const std::string leader_id = leader == 0 ? std::string() : std::to_string(leader);
  const tenon_role told{sizeof told,
                        role,
                        term,
                        plugin::str(self_id),
                        plugin::str(leader_id),
                        plugin::str(leader_address),
                        {}};
  before_role_();
  api().role_changed(host_.ctx(), &told);
}

void HostBroker::close_gate(std::uint64_t term) {
  {
    const std::scoped_lock lock(mutex_);
    leading_ = false;
    changes_.clear();
  }
  api().close_gate(host_.ctx(), term, TENON_NOT_LEADER);
}

void HostBroker::committed(std::uint64_t offset) {
  committed_.store(offset, std::memory_order_relaxed);
  tenon_progress progress{};
  progress.size = sizeof progress;
  progress.changed = TENON_CHANGED_COMMITTED | TENON_CHANGED_REPLICATED;
  progress.committed = progress.replicated = offset;
  api().progress(host_.ctx(), &progress);
}

void HostBroker::apply(const Change& change) {
  if (const tenon_status status = api().apply_change(
          host_.ctx(), abi_bytes(change.body.view), change.position, change.token);
      status < 0) {
    throw Failure(
        status == TENON_FULL ? TENON_FULL : TENON_IO,
        fmt::format("the broker cannot apply the committed change at offset {} (status {})",
                    change.position,
                    status));
  }
}

tenon_status HostBroker::export_to(std::string& value, std::uint32_t kind, std::uint64_t start) {
  const tenon_sink sink{
      sizeof sink, 0, &value, [](void* out, const tenon_kv* kv, std::size_t n) noexcept {
        if (n != 0) {
          *static_cast<std::string*>(out) = plugin::text(kv->value);
        }
      }};
  return api().export_metadata(host_.ctx(), kind, start, &sink);
}

BrokerState HostBroker::export_state() {
  BrokerState state;
  state.sound = export_to(state.bytes, TENON_META_STATE, 0) >= 0;
  return state;
}

std::string HostBroker::export_metadata(std::uint32_t kind, std::uint64_t start) {
  std::string value;
  if (const tenon_status status = export_to(value, kind, start);
      status < 0 && kind == TENON_META_SNAPSHOT) {
    throw Failure(status, fmt::format("the broker cannot export its metadata (status {})", status));
  }
  return value;  // without progress, consumers only see more messages again
}

void HostBroker::import_progress(std::string_view progress) {
  if (!progress.empty()) {
    api().metadata_in(host_.ctx(), TENON_META_PROGRESS, abi_bytes(progress));
  }
}

void HostBroker::import(std::uint32_t kind, std::string_view metadata) {
  if (const tenon_status status = api().metadata_in(host_.ctx(), kind, abi_bytes(metadata));
      status < 0) {
    throw Failure(status,
                  fmt::format("the broker cannot store the group's metadata (status {})", status));
  }
}

void HostBroker::log(std::int32_t level, std::string_view line) {
  if (host_.log_enabled(level)) {
    host_.log(level, line);
  }
}

}  // namespace tenon::raft

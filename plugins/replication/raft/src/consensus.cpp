#include "consensus.h"

#include "codec.h"

#include "tenon/abi/host.h"

#include <exception>
#include <vector>

namespace tenon::raft {

namespace {

struct MemberIds {
  explicit MemberIds(const Members& members) {
    for (const Member& member : members.list) {
      (member.voter ? voters : learners).push_back(member.id);
    }
  }
  shim::Members slices() const {
    return {{voters.data(), voters.size()}, {learners.data(), learners.size()}};
  }

  std::vector<std::uint64_t> voters, learners;
};

}  // namespace

Consensus::Consensus(shim::Options options,
                     const Members& members,
                     const EntryIndex& index,
                     Broker& broker)
    : index_(index),
      broker_(broker) {
  const MemberIds ids(members);
  options.members = ids.slices();
  options.callbacks = {
      .context = this,
      .first = [](void* self) { return static_cast<Consensus*>(self)->index_.first(); },
      .last = [](void* self) { return static_cast<Consensus*>(self)->index_.last(); },
      .entry =
          [](void* self, std::uint64_t at, Entry* out) {
            auto& consensus = *static_cast<Consensus*>(self);
            try {
              const StoredEntry stored = consensus.index_.at(at);
              *out = static_cast<const Entry&>(stored);
              return true;
            } catch (const std::exception& e) {
              consensus.read_error_ = e.what();
              return false;
            }
          },
      .log =
          [](void* self, shim::Text line) {
            static_cast<Consensus*>(self)->broker_.log(TENON_LOG_DEBUG, {line.first, line.count});
          }};
  node_ = tenon_raft_new(&options);  // a failure shows at the first call
}

bool Consensus::check(shim::Outcome outcome) const {
  if (outcome == shim::kLostLog) {
    throw Failure(
        TENON_CORRUPT,
        "this node lacks Raft entries that it has acknowledged (was its directory restored from a "
        "backup?); keep this store, remove the node from the group and add it with an empty "
        "directory and a new node id");
  }
  if (outcome == shim::kFatal) {
    const shim::Text text = tenon_raft_failure(node_);
    throw read_error_.empty() ? Failure(TENON_INTERNAL, std::string(text.first, text.count))
                              : Failure(TENON_CORRUPT, read_error_);
  }
  return outcome == shim::kOk;
}

void Consensus::step(const Message& m) {
  const shim::Message raw{
      .type = static_cast<std::uint32_t>(m.type),
      .flags = (m.reject ? shim::kReject : 0U) | (m.transfer ? shim::kTransfer : 0U),
      .to = m.to,
      .from = m.from,
      .term = m.term,
      .log_term = m.log_term,
      .index = m.index,
      .commit = m.commit,
      .commit_term = m.commit_term,
      .reject_hint = m.reject_hint,
      .entries = {m.entries.data(), m.entries.size()}};
  const MemberIds ids(m.members);
  const shim::Members members = ids.slices();
  check(tenon_raft_step(node_, &raw, &members));
}

Message Consensus::translate(const shim::Message& raw) {
  Message m;
  m.type = static_cast<Type>(raw.type);
  m.to = static_cast<NodeId>(raw.to);
  m.term = raw.term;
  m.log_term = raw.log_term;
  m.index = raw.index;
  m.commit = raw.commit;
  m.commit_term = raw.commit_term;
  m.reject_hint = raw.reject_hint;
  m.reject = (raw.flags & shim::kReject) != 0;
  m.transfer = (raw.flags & shim::kTransfer) != 0;
  m.entries.assign(raw.entries.begin(), raw.entries.end());
  return m;
}

shim::Ready Consensus::ready() {
  shim::Ready out{};
  check(tenon_raft_ready(node_, &out));
  return out;
}

shim::Status Consensus::status() const {
  shim::Status out{};
  check(tenon_raft_status(node_, &out));
  return out;
}

std::uint64_t Consensus::matched(NodeId peer) const {
  std::uint64_t out = 0;
  check(tenon_raft_matched(node_, peer, &out));
  return out;
}

}  // namespace tenon::raft

// What Raft nodes store and tell each other.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::raft {

using NodeId = std::uint16_t;  ///< 0 = none

/// The numbers are stored, sent and known to the shim.
enum class Kind : std::uint16_t {
  kEmpty = 0,   ///< the first entry of a leader
  kData = 1,    ///< whole records of the commit log, within one segment
  kFiller = 2,  ///< the unused end of a segment; its bytes follow from its length
  kChange = 3,  ///< a change of the broker's tables, opaque here
  kAddLearner = 4,
  kPromote = 5,
  kRemove = 6,
};

/// A Raft entry only describes its bytes. Those of kData and kFiller are stored in the commit log;
/// kChange and member changes, whose body is the whole new member list, take no room there.
struct Entry {
  std::uint64_t index = 0;
  std::uint64_t term = 0;
  std::uint64_t start = 0;  ///< physical offset; of other kinds known only once they are stored
  std::uint32_t length = 0;
  std::uint32_t crc = 0;
  Kind kind = Kind::kEmpty;
  NodeId node = 0;  ///< the subject of a member change

  bool in_log() const { return kind == Kind::kData || kind == Kind::kFiller; }
  bool changes_members() const { return kind >= Kind::kAddLearner; }
  std::uint64_t end() const { return start + (in_log() ? length : 0); }
  std::uint32_t payload_bytes() const { return kind == Kind::kFiller ? 0 : length; }
};

/// Immutable bytes that are cheap to copy and to slice.
struct Bytes {
  std::shared_ptr<const void> owner;
  std::string_view view;

  static Bytes of(std::string text) {
    auto kept = std::make_shared<const std::string>(std::move(text));
    return {kept, *kept};
  }
};

struct Member {
  NodeId id = 0;
  /// Drawn when the node's directory was first used. A wiped node has another and is not heard.
  std::uint64_t disk = 0;
  std::string address;
  bool voter = false;
  bool promote_when_ready = false;
};

struct Members {
  static constexpr std::size_t kMax = 32;
  static constexpr std::size_t kMaxRetired = 4096;

  std::uint64_t index = 0;  ///< changes up to this entry are contained
  std::vector<Member> list;
  std::vector<NodeId> retired;  ///< removed; never used again

  const Member* find(NodeId id) const;
  bool is_voter(NodeId id) const;
  bool is_retired(NodeId id) const;
  bool is_full() const {
    return list.size() == kMax || list.size() + retired.size() >= kMaxRetired;
  }
};

/// The broker's verdict on whether its node should lead.
struct Doubt {
  std::uint8_t rank = 0;  ///< 0 = no doubt; higher is worse
  std::string reason{};
};

/// What every node tells its peers twice a second, also before there is a group.
struct Report {
  std::string address;         ///< Raft
  std::string broker_address;  ///< remoting
  std::uint64_t log_end = 0;
  std::uint64_t last_index = 0;
  std::uint64_t last_term = 0;
  bool fit = false;  ///< its disk takes writes and it is not stopping
  // A greeting ends here; see wire.h.
  bool registered = false;     ///< a name server knows it, so clients can find it
  bool full = false;           ///< it drops entries for want of room
  std::uint64_t arriving = 0;  ///< bytes so far of an incomplete bulk message from the addressee
  Doubt doubt{};
  bool failed_as_leader = false;             ///< it would probably have to give the lead away again
  std::optional<std::uint64_t> log_start{};  ///< it can send entries from this offset on

  bool is_greeting() const { return !log_start; }
};

/// A command that a follower passes on, or its result.
struct Relayed {
  std::uint64_t id = 0;
  std::uint8_t verb = 0;
  NodeId node = 0;
  std::int32_t status = 0;
  std::string text;  ///< of a command: the address
};

/// Below 64 the numbers are those of raft-rs.
enum class Type : std::uint8_t {
  kAppend = 3,
  kAppendResponse = 4,
  kVote = 5,
  kVoteResponse = 6,
  kBase = 7,  ///< "discard your log and begin at this segment": the library's snapshot
  kHeartbeat = 8,
  kHeartbeatResponse = 9,
  kTimeoutNow = 14,
  kPreVote = 17,
  kPreVoteResponse = 18,
  kHello = 64,
  kRejection = 65,
  kReport = 66,
  kProgress = 67,       ///< consumer offsets and the like, opaque here
  kCommand = 68,        ///< an operator's command that a follower passes to the leader
  kCommandResult = 69,  ///< how it has ended
  kInvitation = 70,     ///< to an empty node whose id is used up: `index` is the one to take
};

struct Message {
  Type type = Type::kReport;
  NodeId from = 0, to = 0;
  std::uint64_t group = 0;  ///< of the sender; 0 = none yet
  std::uint64_t from_disk = 0, to_disk = 0;
  std::uint64_t term = 0, log_term = 0, index = 0, commit = 0, commit_term = 0, reject_hint = 0;
  bool reject = false, transfer = false;
  bool force = false;  ///< if tells_force(): the new leader stays, whatever its rank
  std::vector<Entry> entries;
  std::uint64_t start = 0;  ///< kBase: physical offset
  Members members;          ///< kBase
  Report report;            ///< kReport
  Relayed relayed;          ///< kCommand, kCommandResult
  Bytes payload;            ///< the bytes of the entries in a row, or the broker's metadata
  /// Of the sender's broker, if tells_capabilities().
  std::vector<std::string> capabilities{};

  bool has_data() const {
    return std::any_of(entries.begin(), entries.end(), [](const Entry& e) { return e.in_log(); });
  }
  bool asks_for_vote() const { return type == Type::kPreVote || type == Type::kVote; }
  /// A node that comes back with other plug-ins may ask for votes before it reports.
  bool tells_capabilities() const { return type == Type::kReport || asks_for_vote(); }
  bool tells_force() const { return type == Type::kCommand || type == Type::kTimeoutNow; }
  /// These keep their order on a connection of their own, so that heartbeats never wait for them.
  bool is_bulk() const {
    return type == Type::kAppend || type == Type::kBase || type == Type::kProgress ||
           type == Type::kTimeoutNow;
  }
};

}  // namespace tenon::raft

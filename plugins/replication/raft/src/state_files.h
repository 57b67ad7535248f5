// The files of a node beside its log. Each of them may be damaged or lost without harm, because
// another one tells the same. All hold records of one form:
//
//   record  magic "RQRS" 4, version 4, sequence 8, length 4, value, CRC-32 of all that 4
//
//   state, applied   two records that are overwritten in turn, so a torn write leaves the previous
//                    value and a full disk cannot prevent a vote
//   state.copy       the newest record of `state`
//   acknowledged     one record, overwritten after each sync of the log
//   checkpoint       one record, replaced atomically; checkpoint.copy is the same
//
// state.copy and acknowledged are written before the node acts on them, but synced only once a
// second. A later release may add fields at the end of a value.
#pragma once

#include "environment.h"
#include "message.h"

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

namespace tenon::raft {

inline constexpr const char* kStateCopyFile = "state.copy";

/// A place in the Raft log and the end of the commit log there.
struct Position {
  std::uint64_t index = 0, offset = 0;
};

/// The last entry of a log, ordered as Raft orders logs in an election.
struct EntryId {
  /// As an index: the node cannot tell how many entries of that term it had.
  static constexpr std::uint64_t kUnknown = UINT64_MAX;

  std::uint64_t term = 0, index = 0;
  friend auto operator<=>(const EntryId&, const EntryId&) = default;
};

/// File `state`: synced before anything that follows from it.
struct NodeState {
  static constexpr std::uint8_t kFormat = 2;

  NodeId node = 0;
  std::uint64_t disk = 0;
  std::uint64_t group = 0;  ///< 0 = the node belongs to none and has not touched the log
  std::uint64_t term = 0;
  NodeId vote = 0;
  Members members{};
  /// Of the directory. 1 has no copies and no checkpoint.
  std::uint8_t format = kFormat;
  /// The node may have acknowledged entries up to here that it does not have any more.
  EntryId lost{};
  bool needs_base = false;  ///< its index or checkpoint is damaged, or a reset is under way

  std::string encode() const;
  static NodeState decode(std::string_view bytes);
};

/// File `applied`: where recovery begins. It may lag.
struct AppliedState {
  Position position;
  bool stopped = false;  ///< cleanly, so the commit log ended with the last entry

  std::string encode() const;
  static AppliedState decode(std::string_view bytes);
};

/// File `acknowledged`: what the index must hold. It tells damage from a write that a crash tore.
struct Acknowledged {
  static constexpr const char* kFile = "acknowledged";

  EntryId tip;
  std::uint64_t first_segment = 0;

  /// Nothing if the file is missing or damaged.
  static std::optional<Acknowledged> load(Files& files);
  std::string encode() const;
};

/// File `checkpoint`: the broker's state with all changes up to a position, and perhaps later ones.
struct Checkpoint {
  Position position;
  std::string state;
  bool has_copy = true;  ///< after load(): both files are sound and equal

  /// The newer of the sound ones.
  static std::optional<Checkpoint> load(Files& files);
  void save(Files& files) const;
};

/// One thread at a time.
class SlotFile {
 public:
  /// @param copy  name of a file that also gets each value; its owner syncs it
  SlotFile(Files& files, std::string name, std::uint32_t slot_bytes, std::string copy = {});

  /// The newest value, which is durable then; nothing if there is no file. Repairs file and copy
  /// from each other.
  std::optional<std::string> load();
  /// Must be synced before the next write.
  void write(std::string_view value);
  void sync() { files_.sync(name_); }
  void save(std::string_view value) {
    write(value);
    sync();
  }

 private:
  Files& files_;
  std::string name_, copy_;
  std::uint32_t slot_bytes_;
  std::uint64_t next_ = 0;  ///< sequence number
  bool exists_ = false, copy_exists_ = false;
};

}  // namespace tenon::raft

// All that the driver needs of the world. The plug-in passes the real things, the simulator
// models. Functions throw Failure; TENON_FULL is the only one that the driver survives.
#pragma once

#include "message.h"

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::raft {

/// The plug-in's private directory. Thread: any.
class Files {
 public:
  static constexpr const char* kDirectory = ".";

  virtual ~Files() = default;
  virtual std::vector<std::string> list() = 0;
  /// Creates or replaces; atomic, and durable on return.
  virtual void create(const std::string& name, std::string_view content) = 0;
  /// Creates or replaces without waiting for the disk: durable after sync() of it and of kDirectory.
  virtual void begin(const std::string& name, std::string_view content) = 0;
  /// Durable on return. The file need not exist.
  virtual void remove(const std::string& name) = 0;
  /// Fewer bytes at the end of the file, none if there is no such file.
  virtual std::string read(const std::string& name, std::uint64_t offset, std::size_t bytes) = 0;
  virtual void write(const std::string& name, std::uint64_t offset, std::string_view bytes) = 0;
  virtual void truncate(const std::string& name, std::uint64_t size) = 0;
  virtual void sync(const std::string& name) = 0;
  /// Syncs the file, and drops a range of it from the page cache.
  virtual void evict(const std::string& name, std::uint64_t offset, std::size_t bytes) = 0;
};

/// The commit log. `read` and `flush` are also called by workers.
class Log {
 public:
  struct Bounds {
    std::uint64_t min = 0, end = 0;
    bool writable = true;
    bool over_limit = false;  ///< not writable only because its disk counts as full
  };

  virtual ~Log() = default;
  virtual Bounds bounds() = 0;
  virtual std::uint64_t segment_bytes() = 0;
  /// The disk is so full that nothing should be kept for a follower that lags.
  virtual bool short_of_space() = 0;
  /// Shows a range within one segment; false if it is not all there.
  virtual bool read(std::uint64_t start,
                    std::uint32_t length,
                    const std::function<void(std::string_view)>& visit) = 0;
  /// The bytes, then as many zeros; all or nothing.
  virtual void append(std::uint64_t start, std::string_view bytes, std::uint32_t zeros) = 0;
  virtual void request_flush(std::uint64_t end) = 0;
  virtual void flush(std::uint64_t end) = 0;
  /// Erases durably.
  virtual void truncate(std::uint64_t end) = 0;
  virtual void reset(std::uint64_t start) = 0;
  virtual void set_floor(std::uint64_t offset) = 0;
  virtual void set_visible_limit(std::uint64_t offset) = 0;
  /// The group has written the log from there on, so each deletion of a topic is an entry.
  virtual void note_written_by_group(std::uint64_t /*offset*/) {}
  /// Until that is noted, a record with offset 0 empties no queue: dispatch waits before it.
  virtual void await_written_by_group() {}
  /// The range does not have this CRC. A log that can be repaired has_damage() until it is.
  virtual void report_damage(std::uint64_t /*start*/,
                             std::uint32_t /*length*/,
                             std::uint32_t /*crc*/) {}
  virtual bool has_damage() { return true; }
  /// Returns the first segment below that offset of which no copy would outlast reset().
  virtual std::optional<std::uint64_t> first_unkept(std::uint64_t /*below*/) {
    return std::nullopt;
  }
  /// Makes such a copy on a worker, and returns whether that has succeeded.
  virtual bool keep_segment(std::uint64_t /*start*/) { return false; }
};

/// A change of the broker's state and its place in the log. One without a body only asks whether
/// this node still leads.
struct Change {
  std::uint64_t position = 0;
  std::uint64_t token = 0;
  Bytes body;
};

/// The sum of all changes that the broker has applied.
struct BrokerState {
  std::string bytes;  ///< empty if it has none
  bool sound = true;  ///< false: it comes from the broker's own files, which were damaged
};

/// The broker around the driver. `apply` and the exports are called by workers.
class Broker {
 public:
  virtual ~Broker() = default;
  /// The broker may append from now on.
  virtual void lead(std::uint64_t term) = 0;
  /// An outsider is no member of a group, and clients should not be sent to it.
  virtual void follow(std::uint64_t term,
                      NodeId leader,
                      const std::string& leader_address,
                      bool outsider) = 0;
  /// Whether a name server knows this broker.
  virtual bool is_registered() = 0;
  /// Ends appends, fails who waits for a commit and forgets the changes that were not taken.
  virtual void close_gate(std::uint64_t term) = 0;
  virtual void pause_gate(bool paused) = 0;
  /// Adds the new changes and returns the end of the log; no later change has its place below it.
  virtual std::uint64_t take_backlog(std::deque<Change>& changes) = 0;
  /// True only for offsets between two producer batches; about one every 256 KiB is known.
  virtual bool batch_ends_at(std::uint64_t offset) = 0;
  virtual void committed(std::uint64_t offset) = 0;
  virtual void apply(const Change& change) = 0;
  virtual BrokerState export_state() = 0;
  /// At the start: the stored state, or nothing if a base will bring it; then the later changes.
  virtual void import_state(std::string_view state) = 0;
  virtual void replay(std::string_view change) = 0;
  virtual std::string export_progress() = 0;
  virtual std::string export_snapshot(std::uint64_t start) = 0;
  virtual void import_progress(std::string_view progress) = 0;
  virtual void import_snapshot(std::string_view snapshot) = 0;
  /// level: TENON_LOG_...
  virtual void log(std::int32_t level, std::string_view line) = 0;
  virtual std::uint64_t random() = 0;
};

class Network {
 public:
  virtual ~Network() = default;
  /// May lose the message. Never calls the driver before it returns.
  virtual void send(const std::string& address, const Message& message) = 0;
  /// Bytes of bulk messages that wait for this peer.
  virtual std::uint64_t backlog(NodeId peer) = 0;
  /// Bytes so far of a bulk message that this peer is in the middle of sending.
  virtual std::uint64_t arriving(NodeId peer) = 0;
};

/// Threads for what may wait for a disk. Each takes its jobs in order.
class Workers {
 public:
  enum Lane { kSync, kApply, kRead, kSave, kLanes };

  virtual ~Workers() = default;
  /// `done` runs later on the driver's thread. If `work` throws, the node ends.
  virtual void offload(Lane lane, std::function<void()> work, std::function<void()> done) = 0;
  /// Returns when all `work` of the lane has run; throws if some has failed.
  virtual void drain(Lane lane) = 0;
};

struct Environment {
  Files& files;
  Log& log;
  Broker& broker;
  Network& network;
  Workers& workers;
};

}  // namespace tenon::raft

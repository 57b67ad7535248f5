// Follows a master: appends what its HA port streams, after checking that the logs fit together.
#pragma once

#include "channel.h"
#include "divergence.h"
#include "local_log.h"
#include "options.h"
#include "peer.h"
#include "remote_log.h"
#include "thread.h"
#include "waiter.h"
#include "wire.h"

#include <atomic>
#include <cstdint>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>

namespace tenon::classic {

/// One thread receives. Another asks the master where its log ends, which the stream does not say.
/// peer() is for any thread, the other functions for one caller at a time.
class Replica {
 public:
  Replica(const plugin::Host& host,
          const Options& options,
          const replication::MutualTls& tls,
          const replication::AccessControl& access_control,
          LocalLog& log);

  /// What the name servers say. An empty address leaves the last one in force: a master that they
  /// have lost may still be there. False if nothing changes.
  bool set_master(const std::string& address, const std::string& ha_address);
  /// Before start().
  void set_reads_compressed_batches(bool reads) noexcept { reads_compressed_batches_.store(reads); }
  void start();
  /// On return nothing is appended any more, and the master is forgotten.
  void stop() noexcept;
  /// Cuts a diverged tail and goes on.
  /// @param differs_at  where the broker has found a difference, which equal tails would hide
  TruncatedTail truncate(std::uint64_t differs_at);

  /// The master, as it was last seen.
  Peer peer() const;

 private:
  struct Target {
    std::string address;
    std::string ha_address;
    bool operator==(const Target&) const = default;
  };
  /// Ends a connection for a reason that a new attempt will most likely meet again.
  struct PersistentFailure : plugin::Failure {
    PersistentFailure(std::uint32_t peer_state, const std::string& why)
        : Failure(TENON_CONFLICT, why),
          state(peer_state) {}
    std::uint32_t state;
  };

  enum class Kind : std::uint8_t { kUnknown, kTenon, kJava };

  void pause() noexcept;
  RemoteLog remote_at(const std::string& address, const std::atomic<bool>& cancelled) const;
  Target target() const;
  void run();
  void watch();
  Range ask_range(RemoteLog& remote);
  /// These three return the offset to report first.
  std::uint64_t prepare(const Target& master);
  std::uint64_t prepare_empty(const RemoteLog& remote, Range theirs);
  std::uint64_t prepare_wiped(const RemoteLog& remote, Range theirs, const std::string& why);
  std::uint64_t prepare_or_leave(Channel& channel, const Target& master);
  void check_segment_size(const RemoteLog& remote) const;
  TruncatedTail cut(const RemoteLog& remote, Range theirs);
  Channel open_channel(Socket socket, const std::string& host);
  void stream(Channel& channel, const Target& master, std::uint64_t first_report);
  void store(FrameReader& reader, StreamFault fault);
  void note_streaming(bool heard);
  void note_failure(std::uint32_t state, const std::string& why);

  const plugin::Host& host_;
  const Options& options_;
  const replication::MutualTls& tls_;
  const replication::AccessControl& access_control_;
  LocalLog& log_;
  std::filesystem::path tails_;  ///< where cut tails are kept
  std::atomic<bool> stopping_{false};
  std::atomic<bool> reads_compressed_batches_{false};
  std::atomic<Kind> master_kind_{Kind::kUnknown};
  std::atomic<MasterAccess> master_access_{MasterAccess::kUnknown};
  Waiter receiver_waiter_;
  Waiter watcher_waiter_;
  Thread receiver_;
  Thread watcher_;

  // The receiver's own.
  std::optional<std::uint64_t> last_record_;
  InSyncTracker in_sync_;

  mutable std::mutex mutex_;  ///< for the members below
  Target target_;
  bool announced_ = false;  ///< the name servers know the master
  std::uint32_t state_ = TENON_PEER_CONNECTING;
  std::string reason_;
  std::uint64_t master_end_ = 0;
  std::int64_t last_seen_ms_ = 0;
};

}  // namespace tenon::classic

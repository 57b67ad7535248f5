// Where the log of a stopped store ends, for a start and for the store tool alike. In what is known to have
// been on the disk a bad frame is damage: it stays for its repair, and so does what follows. Beyond that
// the first bad or torn frame is the end.
#pragma once

#include "tenon/proto/message.h"
#include "tenon/store_format/frames.h"

#include <cstdint>
#include <optional>
#include <span>

namespace tenon::store_format {

struct Segments {
  ReadLog read{};
  std::uint64_t bytes = 1;  ///< of each
  std::uint64_t begin = 0;  ///< of the first
  std::uint64_t end = 0;    ///< of the last
};

/// What the other files of a store say about its log. A position of 0 says nothing.
struct LogEvidence {
  bool crashed = false;
  std::uint64_t sealed = 0;    ///< end of the checksums
  std::uint64_t manifest = 0;  ///< position of a manifest of this log
  std::uint64_t queued = 0;    ///< end of the newest record, sound or broken, that a queue names
  /// Takes the place of the three before it: what lies beyond is for the replication to judge.
  std::optional<std::uint64_t> committed{};
};

struct Verdict {
  enum class Kind : std::uint8_t {
    kRecord,  ///< its checksums may still withhold it, which does not move the end
    kFiller,
    kDamage,  ///< the log goes on behind it
    kTorn,    ///< the log ends before this record, which only seems sound
    kEnd,     ///< the log ends here
  };
  Kind kind = Kind::kEnd;
  std::uint64_t next = 0;  ///< end of the frame; its own position if nobody knows
  /// If its structure is whole. With kDamage and kEnd its body does not fit its CRC.
  std::optional<proto::MessageView> record{};

  bool ends_log() const noexcept { return kind == Kind::kTorn || kind == Kind::kEnd; }
};

/// Thread: as the function that reads.
class LogJudge {
 public:
  LogJudge(Segments log, const LogEvidence& evidence, bool check_crc);

  /// Up to here a bad frame is damage.
  std::uint64_t trusted() const noexcept { return trusted_; }
  /// After a crash, what lies beyond may have missed the disk.
  std::uint64_t synced() const noexcept { return synced_; }
  /// Of the frame at pos. @param rest  the bytes from there to the end of the segment
  Verdict at(std::span<const std::uint8_t> rest, std::uint64_t pos) const;

 private:
  std::uint64_t trusted_by(const LogEvidence& evidence) const;
  bool is_begun(std::uint64_t segment) const;
  bool ends_in_data(std::uint64_t from, std::uint64_t to) const;
  bool goes_on_in(std::uint64_t segment) const;

  Segments log_;
  bool crashed_;
  bool check_crc_;
  std::uint64_t trusted_;
  std::uint64_t synced_;
};

}  // namespace tenon::store_format

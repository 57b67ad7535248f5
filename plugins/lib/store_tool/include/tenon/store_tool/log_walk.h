// Walks the log from file to file as a start does, and goes on to what lies behind the end that it finds.
#pragma once

#include "tenon/proto/message.h"
#include "tenon/store_format/log_judge.h"
#include "tenon/store_tool/finding.h"
#include "tenon/store_tool/folder.h"
#include "tenon/store_tool/read_files.h"

#include <cstdint>
#include <optional>
#include <span>
#include <string>

namespace tenon::store_tool {

struct Frame {
  enum class Kind : std::uint8_t {
    kRecord,
    kBadBody,  ///< a whole record whose body does not fit its CRC
    kTorn,     ///< a record whose properties have lost a sector
    kBlank,    ///< the filler at the end of a file
    kDamage,   ///< no record; the log goes on later
    kTail,     ///< bytes behind the last record of all
  };
  Kind kind = Kind::kRecord;
  std::uint64_t at = 0;
  std::uint64_t bytes = 0;
  proto::MessageView record{};  ///< if has_record()
  std::string text{};           ///< what is wrong

  bool has_record() const noexcept {
    return kind == Kind::kRecord || kind == Kind::kBadBody || kind == Kind::kTorn;
  }
};

/// Of a frame that is neither a sound record nor a filler.
Finding finding_of(const Folder& folder, const Frame& frame);

/// Reads the end of each queue.
store_format::LogEvidence evidence_of(const Folder& folder);

/// Thread: as the Sequence.
class LogWalk {
 public:
  /// @param evidence  without any no record is torn, and cut_at() says nothing of a start
  LogWalk(const Sequence& log,
          std::uint64_t from,
          bool check_crc,
          const store_format::LogEvidence& evidence = {.committed = 0});

  /// False behind the last frame; end() is the end of the log then.
  bool next(Frame& frame);
  /// Behind the last record or filler seen, or the last damage that a start keeps.
  std::uint64_t end() const noexcept { return end_; }
  /// Where a start ends the log, once the walk has come there.
  std::optional<std::uint64_t> cut_at() const noexcept { return cut_at_; }

 private:
  bool step(Frame& frame);
  bool search(Frame& frame);
  void pass_damage(Frame& frame, std::uint64_t next);

  const Sequence& log_;
  store_format::LogJudge judge_;
  std::uint64_t pos_;
  std::uint64_t end_ = pos_;
  std::optional<std::uint64_t> cut_at_{};
  bool finished_ = false;
};

/// Whether a whole record lies at the start of `in` that says it belongs at position `phys`; the CRC is
/// not looked at.
bool read_record(std::span<const std::uint8_t> in, std::uint64_t phys, proto::MessageView& out);

}  // namespace tenon::store_tool

// Reads one queue for a consumer: index entries, filter, batch rules, views of the messages (spec:
// broker §8.2, store §15; plug-in ABI §11.3).
#pragma once

#include "log/log.h"
#include "pull/filter.h"
#include "pull/known_tags.h"

#include "tenon/abi/plugin.h"
#include "tenon/broker/config.h"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::broker {

/// GetMessageStatus.
enum class PullStatus : std::uint8_t {
  kFound,
  kNoMatchedMessage,
  kMessageWasRemoving,
  kOffsetFoundNull,
  kOffsetOverflowBadly,
  kOffsetOverflowOne,
  kOffsetTooSmall,
  kNoMatchedLogicQueue,
  kNoMessageInQueue
};
std::string_view to_string(PullStatus status) noexcept;  ///< Java's name, the remark of the answer

struct PullRead {
  tenon_queue queue = 0;
  std::int64_t offset = 0;
  std::int32_t max_count = 0;
  std::int32_t max_bytes = 0;      ///< the client's own bound; 0 = none
  const Filter* filter = nullptr;  ///< null = everything
  bool may_block = false;          ///< on workers: may read the disk, within their ReadScope
  std::int32_t queue_id =
      -1;  ///< what its records say; -1 for an LMQ, whose records are of other queues
  /// The reader takes inner batches apart. Else, and with a filter, each message comes as a record.
  bool whole_batches = false;
  std::int64_t end = INT64_MAX;     ///< the read ends in front of this offset at the latest
  const Filter* stop_at = nullptr;  ///< and in front of the first message that matches this
};

/// Views stay valid until release() or destruction; move only.
class PullResult {
 public:
  PullResult() = default;
  ~PullResult() { release(); }
  PullResult(const PullResult&) = delete;
  PullResult& operator=(const PullResult&) = delete;

  PullStatus status = PullStatus::kNoMessageInQueue;
  bool failed = false;       ///< the store could not read
  bool damaged = false;      ///< with `failed`: the next message, or its queue entry
  std::string reason{};      ///< with `failed`: a remark, if the storage has said why
  bool need_worker = false;  ///< data not in memory: repeat with may_block
  bool waits = false;        ///< the first message is one that `stop_at` matches
  bool suggest_slave = false;
  bool has_whole_batches = false;
  std::int64_t next_offset = 0;
  std::int64_t min_offset = 0;
  std::int64_t max_offset = 0;
  std::uint32_t count = 0;
  std::size_t bytes = 0;
  std::vector<tenon_view> views{};
  tenon_hold hold{};

  /// Hands the hold to the caller.
  tenon_hold take_hold() noexcept {
    const tenon_hold h = hold;
    hold = {};
    return h;
  }
  void release() noexcept;
};

/// Thread: any; scratch memory is per thread.
class PullEngine {
 public:
  PullEngine(const BrokerConfig& config, const Log& log);
  void read(const PullRead& request, PullResult& out) const;

 private:
  struct Scan;
  bool is_index_cold(const PullRead& request, std::size_t entries) const;
  void read_until_stop(PullRead request, PullResult& out) const;
  void read_once(const PullRead& request, PullResult& out) const;
  tenon_status read_index(PullRead request, Scan& scan, std::int64_t end, tenon_hold& hold) const;
  void scan(const PullRead& request, Scan& scan, PullResult& out) const;
  bool decide(const PullRead& request, Scan& scan, std::size_t begin, std::size_t end) const;
  void show(const PullRead& request, Scan& scan) const;
  bool confirms_tag(const tenon_index_entry& entry, const proto::MessageView& message) const;
  bool take(const PullRead& request, Scan& scan, std::size_t i) const;
  void fetch(const PullRead& request, Scan& scan, PullResult& out) const;
  bool is_damaged(const tenon_view& view, std::int64_t offset, std::int32_t queue_id) const;

  const BrokerConfig& config_;
  const Log& log_;
  std::uint64_t memory_bytes_;
  mutable KnownTags known_tags_{};
};

}  // namespace tenon::broker

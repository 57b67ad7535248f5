// Reads records by their position, also those that are not committed yet.
#pragma once

#include "tenon/abi/feature.h"
#include "tenon/proto/message.h"
#include "tenon/record/log_reader.h"

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <vector>

namespace tenon::dedup {

/// Thread: any; may read the disk.
class LogReader : public record::LogReader {
 public:
  void open(const tenon_host_feature& broker) noexcept { read_from(*broker.log, broker.log_self); }

  /// Whether its queue has the record, or will have it. That of a deleted topic has not.
  bool is_queued(const proto::MessageView& m) const noexcept;
  /// Visits the records from `from` to `to`, within one segment.
  /// @return false if something that is no record ended the scan
  bool scan(std::uint64_t from,
            std::uint64_t to,
            const std::function<void(const proto::MessageView&)>& visit) const;
  /// Returns the position of a record about `bytes` in front of `end`, or else the start of the segment.
  std::uint64_t record_before(std::uint64_t end, std::uint64_t bytes) const;
  /// Where the segment with this position starts; the start of the log if it has no segments.
  std::uint64_t segment_of(std::uint64_t phys) const noexcept;
};

/// Finds messages by their position, also within inner batches. The last such batch is kept.
class Messages {
 public:
  explicit Messages(const LogReader& log)
      : log_(log),
        record_(log),
        batch_(log) {}

  /// Valid until the next call; nothing if no message has the position. Of a message in an inner batch,
  /// total_bytes reaches to the end of the record, and the body is the record's.
  std::optional<proto::MessageView> at(std::uint64_t phys);
  /// The same, but of the messages that share the position of a short batch, one whose properties are
  /// `wanted`.
  std::optional<proto::MessageView> at(std::uint64_t phys,
                                       const std::function<bool(std::string_view)>& wanted);
  /// The message that follows one which at() has given with this position and total_bytes.
  std::optional<proto::MessageView> after(std::uint64_t phys, std::uint32_t bytes);

 private:
  std::optional<proto::MessageView> in_batch(std::uint64_t phys) const;
  void read_batch_of(std::uint64_t phys);

  const LogReader& log_;
  record::Records record_;
  record::Records batch_;
  proto::MessageView whole_{};               ///< in batch_
  std::vector<std::string_view> entries_{};  ///< the properties of its messages
  std::shared_ptr<const void> inflated_{};   ///< has those of a compressed batch
  std::size_t last_found_ = 0;               ///< a retry asks for the entries in their order
};

}  // namespace tenon::dedup

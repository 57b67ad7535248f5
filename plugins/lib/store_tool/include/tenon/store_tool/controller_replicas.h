// Compares the stores of a broker group that RocketMQ has run in controller mode.
#pragma once

#include "tenon/base/result.h"
#include "tenon/store_tool/folder.h"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::store_tool {

/// The controller gives each master a new epoch, which lasts until the next one starts in the log.
struct Epoch {
  std::int64_t number = 0;
  std::int64_t start = 0;
};

struct ControllerReplica {
  std::string broker{};  ///< "cluster#name"; empty if the store does not say
  std::vector<Epoch> epochs{};
  std::int64_t log_min = 0;
  std::int64_t log_end = 0;
  /// A replica copies the tables only every few seconds, so these tell the master from it.
  std::int64_t table_changes = 0;
  std::int64_t offset_sum = 0;

  /// The epoch of the last record, or 0. An election alone writes nothing.
  std::int64_t last_written_epoch() const noexcept;
};

/// Reads the text of `epochFileCheckpoint`. @return kCorrupt
Result<std::vector<Epoch>> parse_epochs(std::string_view text);
/// @param epoch_file  empty for the usual one. @return kNotFound if that is missing, kCorrupt
Result<ControllerReplica> read_controller_replica(const Folder& folder,
                                                  const std::string& epoch_file);

/// Whether `a` has later messages than `b`, or the same ones and later tables.
bool is_ahead(const ControllerReplica& a, const ControllerReplica& b) noexcept;
/// How many bytes at the end of the log of `other` are not in that of `kept`.
/// @return nothing if the two have no epoch in common
std::optional<std::int64_t> bytes_only_in(const ControllerReplica& other,
                                          const ControllerReplica& kept) noexcept;

}  // namespace tenon::store_tool

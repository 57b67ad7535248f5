#include "tenon/store_tool/controller_replicas.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/json_file.h"
#include "tenon/base/text.h"
#include "tenon/proto/bodies.h"
#include "tenon/proto/command.h"
#include "tenon/store_tool/stat.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <ranges>
#include <tuple>

namespace tenon::store_tool {
namespace {

/// Where the epoch at that index ends in the replica's log.
std::int64_t end_of_epoch(const ControllerReplica& replica, std::size_t index) noexcept {
  return index + 1 < replica.epochs.size()
             ? std::min(replica.epochs[index + 1].start, replica.log_end)
             : replica.log_end;
}

/// A table that is missing, as it is with RocksDB, counts as the oldest.
Result<> read_table_figures(const std::filesystem::path& config, ControllerReplica& replica) {
  const auto add = [](std::int64_t& sum, std::int64_t more) {
    sum += std::clamp<std::int64_t>(more, 0, INT64_MAX - sum);
  };
  TENON_TRY(load_json_file(config / "topics.json", [&](std::string_view text) -> Result<> {
    TENON_TRY(const auto table, proto::decode_topic_table(text));
    add(replica.table_changes, table.version.counter);
    return ok();
  }));
  TENON_TRY(load_json_file(config / "subscriptionGroup.json", [&](auto text) -> Result<> {
    TENON_TRY(const auto table, proto::decode_subscription_group_table(text));
    add(replica.table_changes, table.version.counter);
    return ok();
  }));
  return load_json_file(config / "consumerOffset.json", [&](std::string_view text) -> Result<> {
    TENON_TRY(const auto table, proto::decode_consumer_offset_table(text));
    for (const auto& queues : table.offsets) {
      for (const auto& offset : queues.second) {
        add(replica.offset_sum, offset.second);
      }
    }
    return ok();
  });
}

}  // namespace

std::int64_t ControllerReplica::last_written_epoch() const noexcept {
  for (const Epoch& epoch : std::views::reverse(epochs)) {
    if (epoch.start < log_end) {
      return epoch.number;
    }
  }
  return 0;
}

/// The lines are the number of epochs, the CRC-32 of the rest, and "epoch-start" for each.
Result<std::vector<Epoch>> parse_epochs(std::string_view text) {
  const std::vector<std::string> lines = split_list(text, "\r\n");
  if (lines.size() < 3 || proto::parse_long(lines[0]) != std::ssize(lines) - 2) {
    return Error{Errc::kCorrupt, "its first line is not the number of its epochs"};
  }
  std::vector<Epoch> epochs;
  for (const std::string_view line : std::views::drop(lines, 2)) {
    const std::size_t dash = std::min(line.find('-'), line.size() - 1);
    const Epoch epoch{proto::parse_long(line.substr(0, dash)).value_or(-1),
                      proto::parse_long(line.substr(dash + 1)).value_or(-1)};
    const Epoch before = epochs.empty() ? Epoch{} : epochs.back();
    if (epoch.number <= before.number || epoch.start < before.start) {
      return Error{Errc::kCorrupt, fmt::format("line {} is no later epoch", epochs.size() + 3)};
    }
    epochs.push_back(epoch);
  }
  const std::string_view entries = text.substr(text.find(lines[2]));
  if (const auto sum = proto::parse_long(lines[1]);
      sum != 0 && sum != (crc32(as_bytes(entries)) & INT32_MAX)) {
    return Error{Errc::kCorrupt, "its checksum differs"};
  }
  return epochs;
}

Result<ControllerReplica> read_controller_replica(const Folder& folder,
                                                  const std::string& epoch_file) {
  const std::filesystem::path root = folder.root();
  const std::string path =
      epoch_file.empty() ? (root / "epochFileCheckpoint").string() : epoch_file;
  const auto text = read_text_file(path);
  if (!text && text.error().code == Errc::kNotFound) {
    return Error{Errc::kNotFound,
                 fmt::format("{} is missing: the broker has not run in controller mode, or "
                             "--epoch-file must name its storePathEpochFile",
                             path)};
  }
  auto epochs = text ? parse_epochs(text.value()) : text.error();
  if (!epochs) {
    return Error{epochs.error().code, fmt::format("{}: {}", path, epochs.error().detail)};
  }
  const Stat stat = stat_of(folder);
  ControllerReplica replica{.epochs = std::move(epochs).value(),
                            .log_min = static_cast<std::int64_t>(stat.log_min),
                            .log_end = static_cast<std::int64_t>(stat.log_end)};
  if (const auto identity = read_text_file(root / "brokerIdentity")) {  // cluster#name#id
    replica.broker = identity.value().substr(0, identity.value().rfind('#'));
  }
  TENON_TRY(read_table_figures(root / "config", replica));
  return replica;
}

bool is_ahead(const ControllerReplica& a, const ControllerReplica& b) noexcept {
  const auto rank = [](const ControllerReplica& r) {
    return std::tuple(r.last_written_epoch(), r.log_end, r.table_changes, r.offset_sum, -r.log_min);
  };
  return rank(a) > rank(b);
}

std::optional<std::int64_t> bytes_only_in(const ControllerReplica& other,
                                          const ControllerReplica& kept) noexcept {
  for (std::size_t i = other.epochs.size(); i-- > 0;) {
    const auto shared = std::ranges::find(kept.epochs, other.epochs[i].number, &Epoch::number);
    if (shared != kept.epochs.end()) {
      const auto index = static_cast<std::size_t>(shared - kept.epochs.begin());
      return other.log_end - std::min(end_of_epoch(other, i), end_of_epoch(kept, index));
    }
  }
  return std::nullopt;
}

}  // namespace tenon::store_tool

// Offsets that consumers committed on a replica, kept until the master has them too: its table, which
// replaces the replica's, knows nothing of them. File config/replicaOffsets.json, in the form of
// consumerOffset.json, with a second such table as the member "bases".
//
// A commit that is dropped makes messages come again; one that undoes a reset skips them. So a commit
// counts only while the group's offset is the one that it has replaced here, its base.
#pragma once

#include "tenon/base/json_file.h"
#include "tenon/base/result.h"
#include "tenon/proto/bodies.h"

#include <cstdint>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// Thread: any.
class LocalCommits {
 public:
  struct Commit {
    std::string topic{};
    std::string group{};
    std::int32_t queue_id = 0;
    std::int64_t offset = 0;
    std::int64_t base = -1;                   ///< -1 = none
    std::optional<std::uint64_t> taken_ns{};  ///< unknown after a restart
    /// A master and its slave seldom have the same offsets after a crash. As long as the slave runs,
    /// it goes by what the master says of resets instead.
    bool any_base = false;

    bool advances(std::int64_t masters) const noexcept {
      return masters < offset && (any_base || masters == base);
    }
  };

  explicit LocalCommits(const std::filesystem::path& store_root)
      : file_(store_root / "config" / "replicaOffsets.json") {}

  Result<> load();
  Result<> persist();               ///< if something changed; blocks on the disk
  void note(const Commit& commit);  ///< keeps the base and the time of an earlier one
  /// Raises the master's offsets to ours, and forgets those that do not advance them.
  void overlay(proto::ConsumerOffsetTable& masters);
  std::vector<Commit> all() const;
  void forget(const Commit& commit);  ///< unless a later one has replaced it
  void forget_topic(std::string_view topic);
  void forget_group(std::string_view group);
  void forget_changed(const proto::ConsumerOffsetTable& changed);
  void clear();

 private:
  template <class Predicate>
  void erase_if(Predicate gone);

  JsonFile file_;
  mutable std::mutex mutex_;
  std::map<std::pair<std::string, std::int32_t>, Commit> commits_{};  ///< by topic@group and queue
};

}  // namespace tenon::broker

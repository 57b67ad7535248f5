// config/role.json: the role that an operator or a successor gave this broker, so that it outlasts a
// restart. Only for replication that does not elect.
#pragma once

#include "tenon/base/result.h"

#include <cstdint>
#include <filesystem>
#include <map>
#include <string>
#include <string_view>

namespace tenon::broker {

struct StoredRole {
  std::int64_t configured_id = 0;  ///< broker.id when this was written
  std::int64_t id = 0;             ///< 0 = master
  std::int64_t replica_id = 0;     ///< the id that it last had as a replica; 0 = never was one
  std::uint64_t epoch = 0;         ///< raised by each promotion in the group
  std::map<std::string, std::int64_t> replicas{};  ///< address → id: who may have succeeded it
  friend bool operator==(const StoredRole&, const StoredRole&) = default;
};

std::string encode(const StoredRole& role);
Result<StoredRole> decode_stored_role(std::string_view json);

/// What the file says, unless `configured_id` was changed since: then the configuration wins, and a
/// replica that it makes a master counts as promoted.
Result<StoredRole> load_role(const std::filesystem::path& store_root,
                             std::int64_t configured_id,
                             bool* promoted = nullptr);
Result<> save_role(const std::filesystem::path& store_root, const StoredRole& role);
/// Once an election has decided, the stored role must not come back into force. Logs a failure.
void forget_role(const std::filesystem::path& store_root);

}  // namespace tenon::broker

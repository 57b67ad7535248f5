#include "roles/members_file.h"

#include "tenon/proto/json.h"

#include <algorithm>

namespace tenon::broker {
namespace {

constexpr std::int64_t kMembersFileVersion = 1;

}  // namespace

std::string encode_members(const StoredMembers& members) {
  std::string out;
  proto::JsonWriter w(out, {.layout = proto::JsonLayout::kPretty});
  w.begin_object().member("version", kMembersFileVersion).key("members").begin_object();
  for (const auto& [address, head] : members) {
    w.key(address).begin_object().member("hasLogBelow", head.below);
    w.member("untilMs", head.until_ms).end_object();
  }
  w.end_object().end_object();
  return out;
}

Result<StoredMembers> decode_members(std::string_view json) {
  TENON_TRY(const auto document, proto::JsonDocument::parse(json));
  const proto::JsonNode listed = document.root()["members"];
  if (document.root()["version"].integer() != kMembersFileVersion || !listed.is_object()) {
    return Error{Errc::kIncompatible, "its version is not 1, or it has no members"};
  }
  StoredMembers members;
  for (std::size_t i = 0; i < listed.size(); ++i) {
    const auto [address, head] = listed.member(i);
    const auto below = std::max<std::int64_t>(head["hasLogBelow"].integer().value_or(0), 0);
    members[std::string(address)] = {static_cast<std::uint64_t>(below),
                                     head["untilMs"].integer().value_or(0)};
  }
  return members;
}

}  // namespace tenon::broker

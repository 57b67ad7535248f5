#include "roles/members_file.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/proto/json.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::broker {
namespace {

constexpr std::int64_t kMembersFileVersion = 1;

std::int64_t checksum_of(const StoredMembers& members) {
  std::string text;
  for (const auto& [address, head] : members.heads) {
    text += fmt::format("{} {} {} ", address, head.below, head.until_ms);
  }
  for (const auto& [address, id] : members.tails) {
    text += fmt::format("{} {} ", address, id);
  }
  return crc32(as_bytes(text));
}

}  // namespace

std::string encode_members(const StoredMembers& members) {
  std::string out;
  proto::JsonWriter w(out, {.layout = proto::JsonLayout::kPretty});
  w.begin_object().member("version", kMembersFileVersion).key("members").begin_object();
  for (const auto& [address, head] : members.heads) {
    w.key(address).begin_object().member("hasLogBelow", head.below);
    w.member("untilMs", head.until_ms).end_object();
  }
  w.end_object().key("tails").begin_object();
  for (const auto& [address, id] : members.tails) {
    w.member(address, id);
  }
  w.end_object().member("crc", checksum_of(members)).end_object();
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
    members.heads[std::string(address)] = {static_cast<std::uint64_t>(below),
                                           head["untilMs"].integer().value_or(0)};
  }
  const proto::JsonNode tails = document.root()["tails"];
  for (std::size_t i = 0; tails.is_object() && i < tails.size(); ++i) {
    members.tails.emplace(tails.member(i).first, tails.member(i).second.integer().value_or(0));
  }
  if (document.root()["crc"].integer() != checksum_of(members)) {
    return Error{Errc::kCorrupt, "its checksum differs"};
  }
  return members;
}

}  // namespace tenon::broker

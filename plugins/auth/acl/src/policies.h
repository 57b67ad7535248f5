// The rights of an account as RocketMQ 5 has them: entries that allow or deny actions on resources.
// Thread: any. Errors are kInvalid, and never repeat the text, which may be a misplaced secret.
#pragma once

#include "address_pattern.h"
#include "lineage.h"

#include "tenon/abi/types.h"
#include "tenon/base/result.h"

#include <compare>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::acl {

using Actions = std::uint32_t;
inline constexpr Actions kNoAction = 0;
inline constexpr Actions kPub = 1;
inline constexpr Actions kSub = 2;
inline constexpr Actions kCreate = 4;
inline constexpr Actions kUpdate = 8;
inline constexpr Actions kDelete = 16;
inline constexpr Actions kGet = 32;
inline constexpr Actions kList = 64;
inline constexpr Actions kAllActions = 127;
/// For the offsets and settings of a topic, which producers and consumers both need.
inline constexpr Actions kInspect = kPub | kSub | kGet;

/// "Pub", or several with commas or bars between, in any letter case.
Result<Actions> parse_actions(std::string_view text);
std::vector<std::string_view> action_names(Actions actions);

enum class Kind : std::uint8_t { kCluster, kTopic, kGroup, kAny };
enum class Policy : std::uint8_t { kCustom, kDefault };

Result<Policy> parse_policy(std::string_view text);
std::string_view policy_name(Policy policy) noexcept;

struct Resource {
  bool exact = false;  ///< else the name is a prefix, perhaps an empty one
  Kind kind = Kind::kAny;
  std::string name{};

  /// "Topic:orders", "Group:shop-*", "Cluster:*" or "*".
  static Result<Resource> parse(std::string_view text);
  std::string text() const;
  friend auto operator<=>(const Resource&, const Resource&) = default;
};

struct Entry {
  Policy policy = Policy::kCustom;
  Resource resource{};
  Actions actions = kNoAction;
  std::vector<AddressPattern> sources{};  ///< none: any address
  bool allow = false;
  std::shared_ptr<const std::string> printed{};  ///< its item in the file; set by Policies

  std::string_view decision() const noexcept { return allow ? "Allow" : "Deny"; }
};

/// An entry as a file or a request spells it.
struct EntryText {
  std::string_view policy{};  ///< empty: Custom
  std::string_view resource{};
  std::vector<std::string_view> actions{};
  std::vector<std::string_view> sources{};
  std::string_view decision{};
};
/// With only blank sources, an Allow applies nowhere and a Deny everywhere.
Result<Entry> parse_entry(const EntryText& text);

bool has_control_character(std::string_view text) noexcept;

/// What somebody wants to do.
struct Access {
  Kind kind = Kind::kCluster;
  std::string_view name{};
  Actions actions = kNoAction;  ///< any one of them
  tenon_addr from{};            ///< family 0: unknown
  Server server{};
};

class Policies {
 public:
  enum class Patterns : std::uint8_t { kAll, kDenying, kNone };

  Policies() = default;
  explicit Policies(std::vector<Entry> entries) { put(std::move(entries)); }

  /// Of the entries that match: Custom before Default, a name before the longest prefix before `*`,
  /// Deny before Allow. @return null if none matches
  const Entry* deciding(const Access& access, Patterns counted = Patterns::kAll) const;

  /// Each takes the place of those with its policy and resource.
  void put(std::vector<Entry> fresh);
  /// @return whether there was one
  bool erase(Policy policy, const Resource& resource);
  std::span<const Entry> entries() const noexcept { return entries_; }

 private:
  std::vector<Entry> entries_{};  ///< sorted by resource, so the patterns come first
};

}  // namespace tenon::acl

#include "policies.h"

#include "accounts_text.h"

#include "tenon/base/text.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <iterator>
#include <tuple>
#include <utility>

namespace tenon::acl {
namespace {

/// In the order of their bits, and of the enumerators.
constexpr std::array<std::string_view, 7> kActionNames{
    "Pub", "Sub", "Create", "Update", "Delete", "Get", "List"};
constexpr std::array<std::string_view, 3> kKindNames{"Cluster", "Topic", "Group"};
constexpr std::array<std::string_view, 2> kPolicyNames{"Custom", "Default"};

/// The number of names if it is none of them.
std::size_t index_among(std::span<const std::string_view> names, std::string_view text) {
  const std::string wanted = ascii_lower(trim_blanks(text));
  const auto found =
      std::ranges::find_if(names, [&](std::string_view n) { return ascii_lower(n) == wanted; });
  return static_cast<std::size_t>(found - names.begin());
}

bool applies(const Entry& entry, const Access& access) {
  if ((entry.actions & access.actions) == 0) {
    return false;
  }
  if (entry.sources.empty()) {
    return true;
  }
  // A caller whose address is unknown might be anywhere.
  return access.from.family == 0 ? !entry.allow
                                 : std::ranges::any_of(entry.sources, [&](const auto& s) {
                                     return s.covers(access.from);
                                   });
}

bool outranks(const Entry& a, const Entry& b) {
  const auto rank = [](const Entry& e) {
    return std::tuple(e.policy == Policy::kCustom,
                      e.resource.exact,
                      e.resource.name.size(),
                      e.resource.kind != Kind::kAny,
                      !e.allow);
  };
  return rank(a) > rank(b);
}

bool is_listed_before(const Entry& a, const Entry& b) noexcept {
  return std::tie(a.resource, a.policy) < std::tie(b.resource, b.policy);
}

}  // namespace

Result<Actions> parse_actions(std::string_view text) {
  Actions actions = kNoAction;
  for (const std::string& word : split_list(text, ",|")) {
    const std::size_t bit = index_among(kActionNames, word);
    if (bit == kActionNames.size() && ascii_lower(word) != "all") {
      actions = kNoAction;
      break;
    }
    actions |= bit < kActionNames.size() ? Actions{1} << bit : kAllActions;
  }
  if (actions == kNoAction) {
    return Error{Errc::kInvalid,
                 fmt::format("actions must be among {} and All", fmt::join(kActionNames, ", "))};
  }
  return actions;
}

std::vector<std::string_view> action_names(Actions actions) {
  if (actions == kAllActions) {
    return {"All"};
  }
  std::vector<std::string_view> names;
  for (std::size_t bit = 0; bit < kActionNames.size(); ++bit) {
    if ((actions >> bit & 1) != 0) {
      names.push_back(kActionNames[bit]);
    }
  }
  return names;
}

Result<Policy> parse_policy(std::string_view text) {
  const std::size_t index = text.empty() ? 0 : index_among(kPolicyNames, text);
  if (index == kPolicyNames.size()) {
    return Error{Errc::kInvalid, "policyType must be Custom or Default"};
  }
  return static_cast<Policy>(index);
}

std::string_view policy_name(Policy policy) noexcept {
  return kPolicyNames[static_cast<std::size_t>(policy)];
}

Result<Resource> Resource::parse(std::string_view text) {
  if (trim_blanks(text) == "*") {
    return Resource{};
  }
  const std::size_t colon = text.find(':');
  const std::size_t kind = index_among(kKindNames, text.substr(0, colon));
  std::string_view name =
      colon != std::string_view::npos ? trim_blanks(text.substr(colon + 1)) : "";
  if (kind == kKindNames.size() || name.empty()) {
    return Error{Errc::kInvalid, "resource must be Topic:NAME, Group:NAME, Cluster:NAME or *"};
  }
  const bool exact = !name.ends_with('*');
  name.remove_suffix(exact ? 0 : 1);
  if (name.find('*') != std::string_view::npos) {
    return Error{Errc::kInvalid, "resource may have * only at its end"};
  }
  if (has_control_character(name) || !is_utf8(name)) {
    return Error{Errc::kInvalid, "resource has a control character or is not UTF-8"};
  }
  return Resource{exact, static_cast<Kind>(kind), std::string(name)};
}

std::string Resource::text() const {
  return kind == Kind::kAny
             ? "*"
             : fmt::format(
                   "{}:{}{}", kKindNames[static_cast<std::size_t>(kind)], name, exact ? "" : "*");
}

Result<Entry> parse_entry(const EntryText& text) {
  Entry entry;
  TENON_TRY(entry.policy, parse_policy(text.policy));
  TENON_TRY(entry.resource, Resource::parse(text.resource));
  TENON_TRY(entry.actions, parse_actions(fmt::format("{}", fmt::join(text.actions, ","))));
  for (const std::string& source :
       split_list(fmt::format("{}", fmt::join(text.sources, ",")), ",")) {
    TENON_TRY(AddressPattern network, AddressPattern::parse_network(source));
    entry.sources.push_back(std::move(network));
  }
  const std::string decision = ascii_lower(trim_blanks(text.decision));
  if (decision != "allow" && decision != "deny") {
    return Error{Errc::kInvalid, "decision must be Allow or Deny"};
  }
  entry.allow = decision == "allow";
  if (entry.allow && entry.sources.empty() && !text.sources.empty()) {
    entry.sources.emplace_back();
  }
  return entry;
}

bool has_control_character(std::string_view text) noexcept {
  return std::any_of(
      text.begin(), text.end(), [](unsigned char c) { return c < 0x20 || c == 0x7f; });
}

const Entry* Policies::deciding(const Access& access, Patterns counted) const {
  const Entry* best = nullptr;
  const auto consider = [&](const Entry& entry) {
    if (applies(entry, access) && (best == nullptr || outranks(entry, *best))) {
      best = &entry;
    }
  };
  auto entry = entries_.begin();
  for (; entry != entries_.end() && !entry->resource.exact; ++entry) {
    const Resource& pattern = entry->resource;
    if ((counted == Patterns::kAll || (counted == Patterns::kDenying && !entry->allow)) &&
        (pattern.kind == access.kind || pattern.kind == Kind::kAny) &&
        access.name.starts_with(pattern.name)) {
      consider(*entry);
    }
  }
  const auto key = [](const Entry& e) {
    return std::pair<Kind, std::string_view>(e.resource.kind, e.resource.name);
  };
  const std::pair wanted(access.kind, access.name);
  for (entry = std::ranges::lower_bound(entry, entries_.end(), wanted, {}, key);
       entry != entries_.end() && key(*entry) == wanted;
       ++entry) {
    consider(*entry);
  }
  return best;
}

void Policies::put(std::vector<Entry> fresh) {
  for (Entry& entry : fresh) {
    if (entry.printed == nullptr) {
      entry.printed = std::make_shared<const std::string>(print_entry(entry));
    }
  }
  if (!std::is_sorted(fresh.begin(), fresh.end(), is_listed_before)) {
    std::stable_sort(fresh.begin(), fresh.end(), is_listed_before);
  }
  std::erase_if(entries_, [&fresh](const Entry& entry) {
    return std::binary_search(fresh.begin(), fresh.end(), entry, is_listed_before);
  });
  const auto added = entries_.insert(
      entries_.end(), std::move_iterator(fresh.begin()), std::move_iterator(fresh.end()));
  std::inplace_merge(entries_.begin(), added, entries_.end(), is_listed_before);
}

bool Policies::erase(Policy policy, const Resource& resource) {
  return std::erase_if(entries_, [&](const Entry& entry) {
           return entry.policy == policy && entry.resource == resource;
         }) > 0;
}

}  // namespace tenon::acl

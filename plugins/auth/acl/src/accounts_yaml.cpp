#include "accounts_yaml.h"

#include "tenon/base/similar.h"
#include "tenon/base/text.h"
#include "tenon/proto/command.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <sstream>
#include <utility>
#include <vector>

#include <yaml-cpp/eventhandler.h>
#include <yaml-cpp/yaml.h>

namespace tenon::acl {
namespace {

Error at_line(const YAML::Mark& mark, std::string_view cause) {
  return {Errc::kInvalid, fmt::format("line {}: {}", std::max(mark.line, 0) + 1, cause)};
}

/// As it is written, so that a secret such as 00123456 or 1e100000 does not become a number.
std::string_view scalar_text(const YAML::Node& node) {
  return node.Tag() == "?" ? trim_blanks(node.Scalar()) : node.Scalar();
}

/// Notes where a document has its first value.
class FirstValue final : public YAML::EventHandler {
 public:
  std::optional<YAML::Mark> mark{};

  void OnScalar(const YAML::Mark& at,
                const std::string&,
                YAML::anchor_t,
                const std::string&) override {
    mark = mark.value_or(at);
  }
  void OnDocumentStart(const YAML::Mark&) override {}
  void OnDocumentEnd() override {}
  void OnNull(const YAML::Mark&, YAML::anchor_t) override {}
  void OnAlias(const YAML::Mark&, YAML::anchor_t) override {}
  void OnSequenceStart(const YAML::Mark&,
                       const std::string&,
                       YAML::anchor_t,
                       YAML::EmitterStyle::value) override {}
  void OnSequenceEnd() override {}
  void OnMapStart(const YAML::Mark&,
                  const std::string&,
                  YAML::anchor_t,
                  YAML::EmitterStyle::value) override {}
  void OnMapEnd() override {}
};

/// YAML::Load() ignores what follows the first document, and LoadAll() never ends on some texts.
Result<> check_single_document(const std::string& text) {
  std::istringstream in(text);
  YAML::Parser parser(in);
  FirstValue first;
  FirstValue second;
  if (parser.HandleNextDocument(first) && parser.HandleNextDocument(second) && second.mark) {
    return at_line(*second.mark, "this is outside the first YAML document; check the indentation");
  }
  return ok();
}

/// Reads one document. Aliases can repeat a list any number of times, so values are counted.
class AccountsReader {
 public:
  Result<Accounts> read(const YAML::Node& root) {
    constexpr std::array<std::string_view, 4> kKeys{
        "globalWhiteRemoteAddresses", "accounts", "users", "dataVersion"};
    if (root.IsNull()) {
      return at_line(YAML::Mark{}, "the file is empty; for no accounts, write \"accounts: []\"");
    }
    TENON_TRY(const Members members, members_of(root, kKeys));
    for (const auto& [key, value] : members) {
      TENON_TRY(const std::vector<YAML::Node> items, items_of(value));
      for (const YAML::Node& item : items) {
        TENON_TRY(key == "accounts"      ? add_account(item, kAccountKeys)
                  : key == "users"       ? add_account(item, kUserKeys)
                  : key == "dataVersion" ? set_version(item)
                                         : add_trusted(item));
      }
    }
    return std::move(accounts_);
  }

 private:
  using Members = std::map<std::string_view, YAML::Node>;

  static Result<Members> members_of(const YAML::Node& map, std::span<const std::string_view> keys) {
    if (!map.IsMap()) {
      return at_line(
          map.Mark(),
          fmt::format("expected keys such as \"{}:\", with a blank after the colon", keys.front()));
    }
    Members members;
    for (const auto& member : map) {
      const std::string_view name = scalar_text(member.first);
      const auto key = std::find(keys.begin(), keys.end(), name);
      if (key == keys.end()) {
        const std::string hint = did_you_mean(name.substr(0, 64), keys);
        return at_line(member.first.Mark(),
                       hint.empty()
                           ? fmt::format("unknown key; here belong {}", fmt::join(keys, ", "))
                           : "unknown key" + hint);
      }
      if (!members.emplace(*key, member.second).second) {
        return at_line(member.first.Mark(),
                       fmt::format("{} is given twice; is a \"-\" missing?", *key));
      }
    }
    return members;
  }

  /// Nothing counts as an empty list, and a single value as a list of one.
  Result<std::vector<YAML::Node>> items_of(const YAML::Node& node) {
    constexpr std::size_t kValuesMax = 1'000'000;
    values_ += node.size();
    if (values_ > kValuesMax) {
      return at_line(node.Mark(), fmt::format("the file has more than {} values", kValuesMax));
    }
    std::vector<YAML::Node> items;
    const auto add = [&items](const YAML::Node& item) {
      if (!item.IsNull() && !(item.IsScalar() && scalar_text(item).empty())) {
        items.push_back(item);
      }
    };
    if (node.IsSequence()) {
      for (const YAML::Node& item : node) {
        add(item);
      }
    } else {
      add(node);
    }
    return items;
  }

  /// The values of a key that takes one, or if `list` any number.
  Result<std::vector<YAML::Node>> scalars_of(std::string_view key,
                                             const YAML::Node& value,
                                             bool list) {
    TENON_TRY(std::vector<YAML::Node> items, items_of(value));
    for (const YAML::Node& item : items) {
      if (!item.IsScalar() || (!list && value.IsSequence())) {
        return at_line(item.Mark(),
                       fmt::format("{} needs {}",
                                   key,
                                   key.ends_with("Perms") ? "items of the form name=permission"
                                   : list                 ? "a list of plain values"
                                          : "one value, in quotes if it has special characters"));
      }
      if (list && value.IsScalar() && scalar_text(item).starts_with('-')) {
        return at_line(item.Mark(), fmt::format("{} needs an ordinary blank after \"-\"", key));
      }
    }
    return items;
  }

  Result<Entry> entry_of(const YAML::Node& node) {
    constexpr std::array<std::string_view, 5> kKeys{
        "resource", "actions", "decision", "sourceIps", "policyType"};
    TENON_TRY(const Members members, members_of(node, kKeys));
    EntryText text;
    for (const auto& [key, value] : members) {
      const bool list = key.ends_with('s');
      TENON_TRY(const std::vector<YAML::Node> items, scalars_of(key, value, list));
      // As a template leaves it when a variable is not set. Only [] says that there is no list.
      if (key == "sourceIps" && items.empty() && (!value.IsSequence() || value.size() > 0)) {
        text.sources.emplace_back();
      }
      for (const YAML::Node& item : items) {
        if (list) {
          (key == "actions" ? text.actions : text.sources).push_back(scalar_text(item));
        } else {
          (key == "resource"   ? text.resource
           : key == "decision" ? text.decision
                               : text.policy) = scalar_text(item);
        }
      }
    }
    auto entry = parse_entry(text);
    return entry ? std::move(entry) : Result<Entry>(at_line(node.Mark(), entry.error().detail));
  }

  Result<Policies> policies_of(const YAML::Node& node) {
    TENON_TRY(const std::vector<YAML::Node> items, items_of(node));
    std::vector<Entry> entries;
    for (const YAML::Node& item : items) {
      TENON_TRY(Entry entry, entry_of(item));
      entries.push_back(std::move(entry));
    }
    return Policies(std::move(entries));
  }

  /// @param keys  kAccountKeys or kUserKeys, which begin with those of the name and the secret
  Result<> add_account(const YAML::Node& node, std::span<const std::string_view> keys) {
    TENON_TRY(const Members members, members_of(node, keys));
    Account account;
    if (keys.front() == kAccountKeys.front()) {
      account.plain.emplace();
    }
    for (const auto& [key, value] : members) {
      if (key == "entries") {
        TENON_TRY(account.policies, policies_of(value));
        continue;
      }
      TENON_TRY(const std::vector<YAML::Node> items,
                scalars_of(key, value, key.ends_with("Perms")));
      for (const YAML::Node& item : items) {
        if (const auto set = account.set(key, scalar_text(item)); !set) {
          return at_line(item.Mark(), set.error().detail);
        }
      }
    }
    if (account.access_key.empty() || account.secret_key.empty()) {
      return at_line(node.Mark(),
                     fmt::format("the account has no {}; put it in quotes if it begins with a "
                                 "special character",
                                 keys[account.access_key.empty() ? 0 : 1]));
    }
    if (account.plain) {
      account.translate();
    }
    if (accounts_.by_key.contains(account.access_key)) {
      return at_line(node.Mark(), fmt::format("an earlier account has the same {}", keys.front()));
    }
    accounts_.put(std::move(account));
    return ok();
  }

  Result<> add_trusted(const YAML::Node& node) {
    auto pattern = AddressPattern::parse(node.IsScalar() ? scalar_text(node) : "?");
    if (!pattern) {
      return at_line(node.Mark(),
                     "an item of globalWhiteRemoteAddresses " + pattern.error().detail);
    }
    if (!pattern.value().text().empty()) {
      accounts_.trusted.push_back(std::move(pattern).value());
    }
    return ok();
  }

  Result<> set_version(const YAML::Node& node) {
    constexpr std::array<std::string_view, 3> kKeys{"counter", "timestamp", "stateVersion"};
    TENON_TRY(const Members members, members_of(node, kKeys));
    for (const auto& [key, value] : members) {
      const std::int64_t number = proto::parse_long(scalar_text(value)).value_or(0);
      if (key != "stateVersion") {
        (key == "counter" ? accounts_.version.counter : accounts_.version.timestamp) = number;
      }
    }
    return ok();
  }

  Accounts accounts_{};
  std::size_t values_ = 0;
};

}  // namespace

Result<Accounts> parse_accounts(const std::string& text) {
  try {
    // Trap: the library lets the end of the text close a quote, if a line ends there.
    TENON_TRY(check_single_document(text.ends_with('\n') ? text + '#' : text + " #"));
    return AccountsReader().read(YAML::Load(text));
  } catch (const YAML::Exception& e) {
    if (e.msg == YAML::ErrorMsg::EOF_IN_SCALAR) {
      return at_line(e.mark, "the file ends inside a value; a quote is not closed");
    }
    const bool no_break = text.find("\xc2\xa0") != std::string::npos;
    // What follows a colon in the library's message is taken from the file.
    return at_line(e.mark,
                   fmt::format("not valid YAML ({}); {}",
                               e.msg.substr(0, e.msg.find(':')),
                               no_break ? "replace the file's no-break spaces with blanks"
                                        : "indent with blanks, and put values that begin with a "
                                          "special character such as * in quotes"));
  }
}

}  // namespace tenon::acl

#include "local/definitions_file.h"

#include "tenon/base/similar.h"
#include "tenon/base/text.h"
#include "tenon/config/problems.h"
#include "tenon/config/toml.h"
#include "tenon/ops/listing.h"
#include "tenon/proto/message.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <span>
#include <utility>
#include <vector>

namespace tenon::app {
namespace {

constexpr std::array<std::string_view, 8> kActionWords{
    "Pub", "Sub", "Create", "Update", "Delete", "Get", "List", "All"};
constexpr std::array<std::string_view, 3> kResourceWords{"Topic", "Group", "Cluster"};
constexpr std::array<std::string_view, 3> kUserTypeWords{"normal", "super", "limited"};
constexpr std::array<std::string_view, 7> kTopicTypeWords{
    "NORMAL", "FIFO", "DELAY", "TRANSACTION", "PRIORITY", "LITE", "MIXED"};

/// The word as brokers spell it; empty if it is none of them.
std::string spelt_among(std::span<const std::string_view> words, std::string_view text) {
  const auto found = std::ranges::find(words, ascii_lower(trim_blanks(text)), ascii_lower);
  return found == words.end() ? "" : std::string(*found);
}

/// Empty if it is no resource.
std::string spelt_resource(std::string_view text) {
  const std::size_t colon = text.find(':');
  if (colon == std::string_view::npos) {
    return trim_blanks(text) == "*" ? "*" : "";
  }
  const std::string kind = spelt_among(kResourceWords, text.substr(0, colon));
  const std::string_view name = trim_blanks(text.substr(colon + 1));
  return kind.empty() || name.empty() ? "" : fmt::format("{}:{}", kind, name);
}

/// Quotes no value in a problem, since a misplaced one may be a password.
class DefinitionsReader {
 public:
  Result<ops::Definitions> read(const ConfigNode& root) {
    ops::Definitions out;
    check_keys(root, {"topics", "consumer_groups", "users"});
    for (const auto& [name, node] : members(root, "topics")) {
      out.topics[name] = read_topic(name, node);
    }
    for (const auto& [name, node] : members(root, "consumer_groups")) {
      out.groups[name] = read_group(name, node);
    }
    for (const auto& [name, node] : members(root, "users")) {
      out.users[name] = read_user(name, node);
    }
    TENON_TRY(problems_.result());
    return out;
  }

 private:
  void demand(bool holds, const ConfigNode& at, std::string_view otherwise) {
    if (!holds) {
      problems_.add(at, otherwise);
    }
  }

  template <class Checked>
  void demand(const Checked& result, const ConfigNode& at) {
    if (result.has_error()) {
      problems_.add(at, result.error().detail);
    }
  }

  /// Null if it is absent or of another type.
  template <class T>
  const T* member(const ConfigNode& table, std::string_view key, std::string_view type) {
    const ConfigNode* const node = table.find(key);
    if (node == nullptr) {
      return nullptr;
    }
    demand(std::holds_alternative<T>(node->value), *node, fmt::format("{} must be {}", key, type));
    return std::get_if<T>(&node->value);
  }

  std::span<const ConfigNode::Table::value_type> members(const ConfigNode& table,
                                                         std::string_view key) {
    const auto* const found =
        member<ConfigNode::Table>(table, key, "a table, with a key for each name");
    return found != nullptr ? std::span(*found) : std::span<const ConfigNode::Table::value_type>();
  }

  void check_keys(const ConfigNode& node, const std::vector<std::string_view>& known) {
    const auto* const table = std::get_if<ConfigNode::Table>(&node.value);
    if (table == nullptr) {
      problems_.add(node,
                    fmt::format("this must be a table; its keys are {}", fmt::join(known, ", ")));
      return;
    }
    for (const auto& [key, value] : *table) {
      if (std::ranges::count(known, key) == 0) {
        problems_.add(value,
                      fmt::format("unknown key \"{}\"{}; the keys are {}",
                                  key,
                                  did_you_mean(key, known),
                                  fmt::join(known, ", ")));
      }
    }
  }

  void get(const ConfigNode& table, std::string_view key, std::optional<bool>& out) {
    if (const auto* const flag = member<bool>(table, key, "true or false")) {
      out = *flag;
    }
  }

  void get(const ConfigNode& table, std::string_view key, std::optional<std::int32_t>& out) {
    if (const auto* const number = member<std::int64_t>(table, key, "a whole number")) {
      demand(std::in_range<std::int32_t>(*number), table, fmt::format("{} is out of range", key));
      out = static_cast<std::int32_t>(*number);
    }
  }

  void get(const ConfigNode& table, std::string_view key, std::optional<std::string>& out) {
    if (const auto* const text = member<std::string>(table, key, "a text in quotes")) {
      demand(!trim_blanks(*text).empty(), table, fmt::format("{} is empty", key));
      out = trim_blanks(*text);
    }
  }

  /// A list of texts or one text, each with commas between its items.
  std::set<std::string> items(const ConfigNode& node, std::string_view key) {
    const auto* const list = std::get_if<ConfigNode::Array>(&node.value);
    std::set<std::string> out;
    for (const ConfigNode& item : list != nullptr ? std::span(*list) : std::span(&node, 1)) {
      const auto* const text = std::get_if<std::string>(&item.value);
      const std::vector<std::string> parts = split_list(text != nullptr ? *text : "", ",|");
      demand(!parts.empty(), item, fmt::format("{} must list texts that are not blank", key));
      out.insert(parts.begin(), parts.end());
    }
    demand(list == nullptr || !list->empty(), node, fmt::format("{} is empty", key));
    return out;
  }

  template <class Definition>
  Definition read_settings(const std::string& name,
                           const ConfigNode& node,
                           std::initializer_list<std::string_view> further_keys) {
    demand(!name.empty() && trim_blanks(name) == name,
           node,
           "the name is empty or has blanks around it");
    Definition out;
    std::vector<std::string_view> known;
    for_each_setting(out, [&](const char* key, auto setting) {
      known.emplace_back(key);
      get(node, key, out.*setting);
    });
    known.insert(known.end(), further_keys);
    check_keys(node, known);
    return out;
  }

  /// To TOML, message.type without quotes is a key in the table message.
  void read_attributes(std::span<const ConfigNode::Table::value_type> table,
                       const std::string& prefix,
                       ops::AttributeEdits& out) {
    for (const auto& [part, node] : table) {
      const std::string key = prefix + part;
      if (const auto* const below = std::get_if<ConfigNode::Table>(&node.value)) {
        read_attributes(*below, key + '.', out);
        continue;
      }
      demand(!out.contains(key), node, fmt::format("the attribute {} is set twice", key));
      if (const auto* const text = std::get_if<std::string>(&node.value)) {
        out[key] = *text;
      } else if (const auto* const number = std::get_if<std::int64_t>(&node.value)) {
        out[key] = std::to_string(*number);
      } else if (const auto* const flag = std::get_if<bool>(&node.value)) {
        out[key] = *flag ? "true" : "false";
      } else {
        problems_.add(node, fmt::format("the attribute {} must be a text in quotes", key));
      }
    }
  }

  ops::TopicChange read_topic(const std::string& name, const ConfigNode& node) {
    auto topic = read_settings<ops::TopicChange>(name, node, {"type", "attributes"});
    std::optional<std::string> type;
    get(node, "type", type);
    if (type) {
      type = spelt_among(kTopicTypeWords, *type);
      demand(type != "",
             node,
             ascii_lower(fmt::format("type must be one of {}", fmt::join(kTopicTypeWords, ", "))));
      topic.attributes["message.type"] = type;
    }
    ops::AttributeEdits attributes;
    read_attributes(members(node, "attributes"), "", attributes);
    for (const auto& [key, value] : ops::topic_edits(topic)) {
      demand(!attributes.contains(key),
             node,
             fmt::format("the attribute {} is set twice: another key stands for it", key));
    }
    topic.attributes.merge(attributes);
    demand(proto::check_topic_name(name), node);
    demand(!ops::is_system_topic(name) || proto::holds_failed_messages(name),
           node,
           "brokers keep this topic themselves");
    demand(ops::check_change(topic), node);
    return topic;
  }

  ops::GroupChange read_group(const std::string& name, const ConfigNode& node) {
    auto group = read_settings<ops::GroupChange>(name, node, {"attributes"});
    read_attributes(members(node, "attributes"), "", group.attributes);
    demand(ops::check_change(group), node);
    return group;
  }

  std::set<std::string> read_actions(const ConfigNode& node, std::string_view key) {
    std::set<std::string> actions;
    for (const std::string& item : items(node, key)) {
      actions.insert(spelt_among(kActionWords, item));
    }
    demand(!actions.contains(""),
           node,
           fmt::format("the actions are {}", fmt::join(kActionWords, ", ")));
    const bool all = actions.contains("All") || actions.size() == kActionWords.size() - 1;
    return all ? std::set<std::string>{"All"} : actions;
  }

  void read_right(const ConfigNode& node, std::set<ops::Right>& out) {
    check_keys(node, {"resource", "allow", "deny", "from", "default"});
    std::optional<std::string> resource;
    std::optional<bool> by_default;
    get(node, "resource", resource);
    get(node, "default", by_default);
    ops::Right right{spelt_resource(resource.value_or("")), by_default.value_or(false)};
    demand(!right.resource.empty(),
           node,
           "resource must be Topic:NAME, Group:NAME, Cluster:NAME or *");
    if (const ConfigNode* const from = node.find("from")) {
      right.sources = items(*from, "from");
    }
    for (const std::string_view key : {"allow", "deny"}) {
      if (const ConfigNode* const actions = node.find(key)) {
        right.allow = key == "allow";
        right.actions = read_actions(*actions, key);
        out.insert(right);
      }
    }
    demand(!right.actions.empty(), node, "a right needs actions to allow or deny");
  }

  ops::UserDefinition read_user(const std::string& name, const ConfigNode& node) {
    auto user = read_settings<ops::UserDefinition>(name, node, {"rights"});
    if (user.type) {
      user.type = spelt_among(kUserTypeWords, *user.type);
      demand(user.type != "", node, "type must be normal, super or limited");
    }
    demand(!user.password_env || !user.password_file,
           node,
           "give password_env or password_file, not both");
    const auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; };
    demand(std::ranges::all_of(user.password_env.value_or(""), is_plain),
           node,
           "password_env must be the name of a variable: letters, digits and _");
    if (const auto* const rights = member<ConfigNode::Array>(node, "rights", "a list of tables")) {
      for (const ConfigNode& right : *rights) {
        read_right(right, user.rights);
      }
    }
    return user;
  }

  config::Problems problems_{};
};

}  // namespace

Result<ops::Definitions> parse_definitions(std::string_view bytes, std::string_view name) {
  const auto text = decode_text(bytes);
  if (text.has_error()) {
    return Error{Errc::kInvalid, fmt::format("{}: {}", name, text.error().detail)};
  }
  TENON_TRY(const ConfigNode root, config::parse_toml(text.value(), name));
  return DefinitionsReader().read(root);
}

}  // namespace tenon::app

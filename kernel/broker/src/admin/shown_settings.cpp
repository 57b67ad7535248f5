#include "admin/shown_settings.h"

#include "util/key_visitor.h"

#include "tenon/base/text.h"
#include "tenon/broker/keys.h"
#include "tenon/config/printer.h"

#include <algorithm>
#include <array>
#include <variant>

namespace tenon::broker {
namespace {

constexpr const char* kHiddenText = "(hidden)";
constexpr std::array<std::string_view, 7> kSecretWords{
    "secret", "pass", "pwd", "token", "bearer", "_key", "apikey"};
/// Bundled plug-ins have options with such names that are no secrets.
constexpr std::array<std::string_view, 8> kSuspectWords{
    "key", "auth", "credential", "private", "salt", "cookie", "header", "sign"};

bool names_a_secret(std::string_view name, bool bundled) {
  const auto has = [lower = ascii_lower(name)](std::string_view word) {
    return lower.find(word) != std::string::npos;
  };
  return std::ranges::any_of(kSecretWords, has) ||
         (!bundled && std::ranges::any_of(kSuspectWords, has));
}

std::string without_secret_parts(std::string_view text, bool bundled) {
  constexpr auto kNone = std::string_view::npos;
  const std::size_t scheme = text.find("://");
  const std::size_t begin = scheme == kNone ? 0 : scheme + 3;
  std::string out(text.substr(0, begin));
  std::string_view rest = text.substr(begin);
  // A password may contain any separator, so the user's part ends at the last @. "1@host:port" has none.
  if (const std::size_t at = rest.rfind('@'); at != kNone && (begin > 0 || rest.find(':') < at)) {
    out += kHiddenText;
    rest = rest.find_first_of("?#;") < at ? std::string_view() : rest.substr(at);
  }
  if (const std::size_t end = rest.find_first_of(bundled ? "?#" : "/?#;");
      begin > 0 && end != kNone && end + 1 < rest.size()) {
    out.append(rest.substr(0, end + 1)).append(kHiddenText);
  } else {
    out.append(rest);
  }
  // "host=db password=x", "Authorization: Bearer x", or JSON.
  const std::size_t assigns = out.find_last_of(bundled ? "=" : "=: ");
  return assigns != kNone && names_a_secret(out.substr(0, assigns), bundled) ? kHiddenText : out;
}

/// Only its name can tell whether a member of a nested table is secret, and only for a known plug-in.
void hide_secrets(std::string_view name, ConfigNode& node, bool bundled) {
  if (auto* const table = std::get_if<ConfigNode::Table>(&node.value)) {
    for (auto& [key, member] : *table) {
      if (bundled && !names_a_secret(name, bundled)) {
        hide_secrets(key, member, bundled);
      } else {
        member.value = std::string(kHiddenText);
      }
    }
  } else if (auto* const array = std::get_if<ConfigNode::Array>(&node.value)) {
    for (ConfigNode& element : *array) {
      hide_secrets(name, element, bundled);
    }
  } else if (auto* const text = std::get_if<std::string>(&node.value)) {
    *text = without_secrets(name, *text, bundled);
  } else if (!std::holds_alternative<bool>(node.value) && names_a_secret(name, bundled)) {
    node.value = std::string(kHiddenText);
  }
}

class SecretEraser final : public KeyVisitor {
 public:
  void key(std::string_view name, config::ValueRef value, const config::KeyInfo& info) override {
    if (auto* const* text = std::get_if<std::string*>(&value)) {
      **text = info.secret && !(*text)->empty() ? kHiddenText : without_secrets(name, **text, true);
    } else if (auto* const* list = std::get_if<std::vector<std::string>*>(&value)) {
      for (std::string& element : **list) {
        element = without_secrets(name, element, true);
      }
    }
  }
};

struct ShownKey {
  std::string_view key{};
  std::string_view value{};
  std::string_view by_default{};
  bool changed = false;
  std::string_view doc{};
};

void write_key(proto::JsonWriter& out, const ShownKey& one) {
  out.begin_object().member("key", one.key).member("value", one.value);
  out.member("default", one.by_default).member("changed", one.changed);
  out.member("doc", one.doc).end_object();
}

}  // namespace

std::string without_secrets(std::string_view name, std::string_view text, bool bundled) {
  return !text.empty() && names_a_secret(name, bundled) ? kHiddenText
                                                        : without_secret_parts(text, bundled);
}

std::string shown_option(std::string_view name, ConfigNode value, bool bundled) {
  hide_secrets(name, value, bundled);
  // In an array, a table is written on one line.
  const std::string text = config::to_toml({.value = ConfigNode::Array{std::move(value)}});
  return text.substr(1, text.size() - 2);
}

bool is_bundled(const host::PluginInfo& plugin) {
  return plugin.id.starts_with("tenon.");
}

void write_settings(proto::JsonWriter& out, BrokerConfig config) {
  SecretEraser eraser;
  describe(eraser, config);
  BrokerConfig defaults;
  config::Printer now;
  config::Printer at_first;
  describe(now, config);
  describe(at_first, defaults);
  out.begin_array();
  for (std::size_t i = 0; i < now.entries().size(); ++i) {
    const config::KeyEntry& entry = now.entries()[i];
    const std::string& by_default = at_first.entries().at(i).default_text;
    write_key(
        out,
        {entry.path, entry.default_text, by_default, entry.default_text != by_default, entry.doc});
  }
  out.end_array();
}

void write_options(proto::JsonWriter& out,
                   const host::PluginInfo& plugin,
                   const ConfigNode& options) {
  const bool bundled = is_bundled(plugin);
  const auto* const given = std::get_if<ConfigNode::Table>(&options.value);
  ConfigNode::Table left = given != nullptr ? *given : ConfigNode::Table{};
  const std::string hidden = config::quote_toml(kHiddenText);
  out.begin_array();
  for (const host::ConfigKeyInfo& key : plugin.keys) {
    const bool secret = (key.flags & TENON_KEY_SECRET) != 0;
    const std::string by_default = secret && !key.default_text.empty()
                                       ? kHiddenText
                                       : without_secrets(key.name, key.default_text, bundled);
    const auto set = std::ranges::find(left, key.name, &ConfigNode::Table::value_type::first);
    if (set == left.end()) {
      write_key(out, {key.name, by_default, by_default, false, key.doc});
      continue;
    }
    const std::string value = secret ? hidden : shown_option(key.name, set->second, bundled);
    write_key(out, {key.name, value, by_default, true, key.doc});
    left.erase(set);
  }
  for (const auto& undeclared : left) {
    write_key(out, {undeclared.first, hidden, "", true, "not declared, so it may be a secret"});
  }
  out.end_array();
}

}  // namespace tenon::broker

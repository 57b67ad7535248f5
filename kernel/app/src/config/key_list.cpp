#include "config/key_list.h"

#include "tenon/config/printer.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <type_traits>
#include <utility>

namespace tenon::app {
namespace {

class KeyCollector final : public config::Visitor {
 public:
  void key(std::string_view name, config::ValueRef value, const config::KeyInfo& info) override {
    const auto add = [&]<class T>(T* v) {
      Key& entry = list_.keys[prefix_ + std::string(name)];
      if constexpr (std::is_same_v<T, std::filesystem::path>) {
        entry = {KeyType::kText, v->string(), info};
      } else if constexpr (std::is_same_v<T, std::string>) {
        entry = {KeyType::kText, *v, info};
      } else if constexpr (std::is_same_v<T, bool> || std::is_same_v<T, config::OptionalFlag>) {
        entry = {KeyType::kFlag, fmt::to_string(*v), info};
      } else if constexpr (std::is_arithmetic_v<T>) {
        entry = {
            std::is_integral_v<T> ? KeyType::kInteger : KeyType::kOther, fmt::to_string(*v), info};
      } else {
        const bool texts = std::is_same_v<T, std::vector<std::string>>;
        entry = {
            texts ? KeyType::kList : KeyType::kOther, fmt::format("{}", fmt::join(*v, ";")), info};
      }
    };
    std::visit(add, value);
  }

  void slot(std::string_view name, config::Slot& one, const config::SlotInfo& info) override {
    add_slot(std::string(name), one, info);
    list_.tables.emplace(name);
  }

  void slots(std::string_view name,
             std::vector<config::Slot>& all,
             const config::SlotInfo& info) override {
    for (std::size_t i = 0; i < all.size(); ++i) {
      add_slot(fmt::format("{}.{}", name, i), all[i], info);
    }
    list_.tables.emplace(name);
  }

  void words(std::string_view name,
             std::vector<std::pair<std::string, std::string>>& values,
             std::span<const std::string_view> /*allowed*/,
             std::string_view /*doc*/) override {
    for (auto& [member, word] : values) {
      key(fmt::format("{}.{}", name, member), &word, {});
    }
  }

  void check(std::string_view /*name*/, bool /*holds*/, std::string_view /*text*/) override {}

  KeyList take() { return std::move(list_); }

 protected:
  std::size_t word_key(std::string_view name,
                       std::size_t index,
                       std::span<const std::string_view> allowed,
                       const config::KeyInfo& info) override {
    std::string word(allowed[index]);
    key(name, &word, info);
    return index;
  }

  bool begin_table(std::string_view name, std::string_view /*doc*/) override {
    if (prefix_.empty()) {
      list_.tables.emplace(name);
    }
    prefix_ += fmt::format("{}.", name);
    return true;
  }

  void end_table() override { prefix_.erase(prefix_.rfind('.', prefix_.size() - 2) + 1); }

 private:
  void add_slot(const std::string& path, config::Slot& one, const config::SlotInfo& info) {
    if (!one.used()) {
      return;
    }
    list_.slots.push_back({path, one, info.interface});
    // Only what a file says, so that a new slot is not five changes.
    key(path + (one.path.empty() ? ".plugin" : ".path"),
        one.path.empty() ? &one.plugin : &one.path,
        {});
    if (!one.name.empty()) {
      key(path + ".name", &one.name, {});
    }
    if (!one.required) {
      key(path + ".required", &one.required, {});
    }
    if (const auto* options = std::get_if<ConfigNode::Table>(&one.options.value)) {
      for (const auto& [name, node] : *options) {
        list_.keys[fmt::format("{}.options.{}", path, name)].value = config::to_toml(node);
      }
    }
  }

  KeyList list_;
  std::string prefix_;  ///< "log." inside [log]
};

}  // namespace

KeyList list_described(const std::function<void(config::Visitor&)>& describe) {
  KeyCollector collector;
  describe(collector);
  return collector.take();
}

}  // namespace tenon::app

#include "commands/dev_store.h"

#include "config/config_tree.h"

#include "tenon/base/text.h"
#include "tenon/broker/check.h"
#include "tenon/proto/bodies.h"

#include <fmt/format.h>

#include <cstddef>
#include <cstdlib>
#include <string>
#include <system_error>

namespace tenon::app {
namespace {

std::filesystem::path topic_table_of(const std::filesystem::path& store) {
  const auto root = expand_home(store.string());
  return (root ? std::filesystem::path(root.value()) : store) / "config" / "topics.json";
}

/// A broker leaves a topic of its own name in its store.
bool has_served_as(const std::filesystem::path& store, const std::string& name) {
  constexpr std::size_t kTableMaxBytes = std::size_t{256} << 20;
  const auto text = load_text(topic_table_of(store), kTableMaxBytes, IfNotUtf8::kKeep);
  const auto table = text ? proto::decode_topic_table(text.value()) : text.error();
  return table && table.value().topics.contains(name);
}

}  // namespace

std::filesystem::path default_dev_store() {
  if (const char* data = std::getenv("XDG_DATA_HOME"); data != nullptr && *data == '/') {
    return std::filesystem::path(data) / "tenon" / "dev";
  }
  if (const char* home = std::getenv("HOME"); home != nullptr && *home == '/') {
    return std::filesystem::path(home) / ".local" / "share" / "tenon" / "dev";
  }
  return std::filesystem::absolute("tenon-dev-store");
}

void keep_earlier_store(BrokerProgram& program) {
  std::filesystem::path& store = program.broker.store_root;
  const std::filesystem::path earlier = broker::BrokerConfig().store_root;
  if (std::error_code ignored; program.is_preset("broker.store_root") &&
                               std::filesystem::exists(topic_table_of(earlier), ignored)) {
    program.notes.push_back(
        fmt::format("./{0} holds a store, so it is served in place of {1}; choose one with --store",
                    earlier.string(),
                    store.string()));
    store = earlier;
  }
  if (const std::string name = broker::default_name();
      program.is_preset("broker.name") && has_served_as(store, name)) {
    program.broker.name = name;
  }
}

}  // namespace tenon::app

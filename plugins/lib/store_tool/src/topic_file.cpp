#include "topic_file.h"

#include "tenon/base/file.h"
#include "tenon/base/json_file.h"
#include "tenon/proto/json.h"
#include "tenon/store_tool/read_files.h"

#include <fmt/format.h>

#include <filesystem>
#include <optional>

namespace tenon::store_tool {

namespace fs = std::filesystem;
using proto::JsonDocument;
using proto::JsonNode;

namespace {

std::string path_of(const std::string& root) {
  return root + "/config/topics.json";
}

/// The file, or its .bak as the brokers do it; nothing if neither is there.
Result<std::optional<JsonDocument>> load(const std::string& root) {
  for (const std::string& path : {path_of(root), path_of(root) + ".bak"}) {
    const auto text = read_text_file(path);
    if (!text || text.value().empty()) {
      continue;
    }
    auto parsed = JsonDocument::parse(text.value());
    if (parsed) {
      return std::optional<JsonDocument>(std::move(parsed).value());
    }
    if (path.ends_with(".bak")) {
      return Error{Errc::kCorrupt, fmt::format("{}: {}", path, parsed.error().detail)};
    }
  }
  return std::optional<JsonDocument>{};
}

/// A large table has its newest changes only in its journal, which only a broker reads.
Result<> check_journal(const std::string& root, const std::set<std::string>& topics) {
  const std::string path = path_of(root) + ".journal";
  const auto journal = read_whole_file(path);
  if (!journal) {
    return journal.error().code == Errc::kNotFound ? ok() : Result<>(journal.error());
  }
  for (const std::string& topic : topics) {
    if (journal.value().find('"' + topic + "\":{") != std::string::npos) {
      return Error{Errc::kConflict,
                   fmt::format("the newest settings of the topic {} are only in {}; start and stop "
                               "the broker once, or try again later if it runs",
                               topic,
                               path)};
    }
  }
  return ok();
}

}  // namespace

Result<std::string> topic_settings(const std::string& root, const std::set<std::string>& topics) {
  TENON_TRY(check_journal(root, topics));
  TENON_TRY(const auto document, load(root));
  std::string text;
  proto::JsonWriter json(text);
  json.begin_object();
  for (const std::string& topic : topics) {
    const JsonNode node = document ? document->root()["topicConfigTable"][topic] : JsonNode();
    if (node.is_object()) {
      json.key(topic).value(node);
    }
  }
  json.end_object();
  return text;
}

Result<> add_topic_settings(const std::string& root,
                            std::string_view exported,
                            const std::set<std::string>& topics) {
  TENON_TRY(const JsonDocument arriving, JsonDocument::parse(exported));
  TENON_TRY(const auto document, load(root));
  const JsonNode old = document ? document->root() : JsonNode();
  const JsonNode table = old["topicConfigTable"];
  std::string text;
  proto::JsonWriter json(text, {proto::JsonLayout::kJava, true, false});
  json.begin_object();
  bool added = false;
  for (std::size_t i = 0; i < old.size(); ++i) {
    const auto member = old.member(i);
    if (member.first != "topicConfigTable") {
      json.key(member.first).value(member.second);
    }
  }
  json.key("topicConfigTable").begin_object();
  for (std::size_t i = 0; i < table.size(); ++i) {
    json.key(table.member(i).first).value(table.member(i).second);
  }
  for (const std::string& topic : topics) {
    const JsonNode node = arriving.root()["topics"][topic];
    if (node.is_object() && !table[topic].present()) {
      json.key(topic).value(node);
      added = true;
    }
  }
  json.end_object().end_object();
  if (!added) {
    return ok();
  }
  return replace_file(path_of(root), text, {.make_directory = true, .keep_backup = true});
}

SavedSettings::SavedSettings(const std::string& root) {
  for (const std::string& path : {path_of(root), path_of(root) + ".bak"}) {
    std::error_code ec;
    if (!fs::exists(path, ec)) {
      files_.push_back({path, std::nullopt});
    } else if (const auto file = ReadFile::open(path)) {
      const auto bytes = file.value()->bytes();
      files_.push_back(
          {path, std::string(reinterpret_cast<const char*>(bytes.data()), bytes.size())});
    }
  }
}

Result<> SavedSettings::put_back() const {
  Result<> all = ok();
  for (const File& file : files_) {
    std::error_code ec;
    if (!file.content) {
      fs::remove(file.path, ec);
    } else if (auto written = replace_file(file.path, *file.content); written.has_error()) {
      all = std::move(written);
    }
  }
  return all;
}

}  // namespace tenon::store_tool

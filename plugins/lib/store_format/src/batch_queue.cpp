#include "tenon/store_format/batch_queue.h"

#include "tenon/base/json_file.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/proto/json.h"
#include "tenon/store_format/names.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_format {

namespace {

constexpr std::string_view kBatchQueueType = "BatchCQ";

std::string text_of_file(const std::string& path) {
  auto text = read_text_file(path);
  return text ? std::move(text).value() : "";
}

/// None if neither the file nor its .bak can be read.
TopicNames configured_batch_topics(const std::string& root) {
  const std::string path = root + "/config/topics.json";
  const std::string texts[] = {text_of_file(path), text_of_file(path + ".bak")};
  TopicNames topics;
  if (std::none_of(std::begin(texts), std::end(texts), [](const std::string& text) {
        return text.find(kBatchQueueType) != std::string::npos;
      })) {
    return topics;  // without parsing thousands of topics
  }
  for (const std::string& text : texts) {
    if (const auto document = proto::JsonDocument::parse(text)) {
      const proto::JsonNode table = document.value().root()["topicConfigTable"];
      for (std::size_t i = 0; i < table.size(); ++i) {
        const auto [name, topic] = table.member(i);
        if (topic["attributes"]["queue.type"].string() == kBatchQueueType) {
          topics.emplace(name);
        }
      }
      break;
    }
  }
  return topics;
}

}  // namespace

PlacedUnit load_batch_unit(const std::uint8_t* p) noexcept {
  const PlacedUnit placed{.unit = load_unit(p),
                          .offset = load_be<std::int64_t>(p + 28),
                          .count = load_be<std::int16_t>(p + 36),
                          .store_ms = load_be<std::int64_t>(p + 20)};
  return proto::is_inner_batch_range(placed.offset, placed.count) ? placed : PlacedUnit{};
}

void store_batch_unit(std::uint8_t* p, const PlacedUnit& placed) noexcept {
  store_be(p + 20, placed.store_ms);
  store_be(p + 28, placed.offset);
  store_be(p + 36, static_cast<std::int16_t>(placed.count));
  store_be(p + 38, std::int32_t{-1});
  store_be(p + 42, std::int32_t{0});
  store_unit(p, placed.unit);
}

std::int32_t offsets_taken_by(const proto::MessageView& m, QueueType type) {
  if ((m.sys_flag & proto::sys_flag::kInnerBatch) == 0) [[likely]] {
    return 1;
  }
  return std::max(
      type == QueueType::kSimple ? proto::inner_message_count(m) : proto::inner_batch_count(m), 1);
}

Result<TopicNames> batch_topics_of(const std::string& root,
                                   TopicNames with_batch_files,
                                   std::span<const std::string_view> with_simple_queues) {
  TopicNames configured = configured_batch_topics(root);
  for (const std::string_view topic : with_simple_queues) {
    if (with_batch_files.contains(topic)) {
      return Error{Errc::kCorrupt,
                   fmt::format("topic {} has queues in {} and in {}: move away those that do not "
                               "match its queue.type in config/topics.json; nothing was changed",
                               topic,
                               queues_folder(root, QueueType::kSimple),
                               queues_folder(root, QueueType::kBatch))};
    }
    if (const auto found = configured.find(topic); found != configured.end()) {
      configured.erase(found);
    }
  }
  configured.merge(with_batch_files);
  return configured;
}

}  // namespace tenon::store_format

#include "keyed_sends.h"

#include "policy.h"

#include "tenon/feature/own_retention.h"
#include "tenon/proto/command.h"
#include "tenon/proto/json.h"
#include "tenon/proto/properties.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <cstdlib>
#include <utility>
#include <vector>

namespace tenon::archive {
namespace {

constexpr std::string_view kQueueChoice = "queue.choice";
constexpr std::string_view kKeyQueues = "key.queues";

struct Placement {
  bool named = false;  ///< the topic has queue.choice=KEY, perhaps from a store of RocketMQ
  bool by_key = false;
  bool by_priority = false;
  std::int64_t read_queues = 0;
  std::int64_t write_queues = 0;
  std::int64_t key_queues = 0;  ///< the first so many get the keys
};

Placement placement_of(std::string_view json) {
  const auto document = proto::JsonDocument::parse(json);
  const proto::JsonNode root = document ? document.value().root() : proto::JsonNode();
  const bool named = root["attributes"][kQueueChoice].string() == "KEY";
  const std::int64_t write_queues = root["writeQueueNums"].integer().value_or(0);
  return {.named = named,
          .by_key = named && root["attributesInForce"][kQueueChoice].string() == "KEY",
          .by_priority = root["attributes"]["message.type"].string() == "PRIORITY",
          .read_queues = root["readQueueNums"].integer().value_or(0),
          .write_queues = write_queues,
          .key_queues =
              proto::parse_long(root["attributes"][kKeyQueues].string()).value_or(write_queues)};
}

/// As they will be stored: the messages of a batch get its key only if none has its own.
std::vector<std::string_view> keys_in(const tenon_record& send) {
  std::vector<std::string_view> keys;
  if ((send.flags & TENON_RECORD_BATCH) != 0) {
    bool own = false;
    proto::BatchReader batch(std::as_bytes(plugin::bytes(send.body)));
    for (proto::BatchEntry entry; batch.next(entry);) {
      keys.push_back(compaction_key(entry.properties));
      own = own || proto::find_property(entry.properties, proto::prop::kKeys).has_value();
    }
    if (own) {
      return keys;
    }
  }
  return {compaction_key(record::text_of(send.properties))};
}

/// The queue that a selector by hash picks, so that producers agree with it.
std::uint32_t queue_for_key(std::string_view key, std::int64_t queues) {
  return static_cast<std::uint32_t>(std::abs(proto::java_hash(key) % queues));
}

/// @return the first change of the attribute with one of these signs, or null
const tenon_kv* find_change(std::span<const tenon_kv> changes,
                            std::string_view signs,
                            std::string_view key) {
  const auto found = std::ranges::find_if(changes, [&](const tenon_kv& one) {
    const std::string_view text = plugin::text(one.key);
    return text.find_first_of(signs) == 0 && text.substr(1) == key;
  });
  return found == changes.end() ? nullptr : &*found;
}

/// A choice that RocketMQ has kept comes into force with the compaction.
bool can_choose_by_key(const tenon_attribute_change& topic, std::span<const tenon_kv> changes) {
  if (const std::string_view before = plugin::text(topic.before); !before.empty()) {
    return placement_of(before).named && !settings_of(before).policy.compacted;
  }
  const Placement after = placement_of(plugin::text(topic.after));
  const tenon_kv* const type = find_change(changes, "+=", "message.type");
  // RocketMQ Streams looks for a state in the queue with the number of its source.
  return !plugin::text(topic.name).ends_with("-stateTopic") &&
         (type == nullptr || plugin::text(type->value) != "PRIORITY") && after.write_queues > 0;
}

}  // namespace

void amend_queue_choice(const tenon_attribute_change& topic,
                        std::span<const tenon_kv> changes,
                        const tenon_sink& out) {
  const Placement before = placement_of(plugin::text(topic.before));
  for (const tenon_kv& change : changes) {
    out.put(out.ctx, &change, 1);
  }
  const tenon_kv* const policy = find_change(changes, "+=", feature::kCleanupPolicy);
  if (before.by_key) {
    // Queues that are added get no keys.
    if (placement_of(plugin::text(topic.after)).write_queues != before.write_queues &&
        find_change(changes, "+=", kKeyQueues) == nullptr &&
        feature::attribute_of(plugin::text(topic.before), kKeyQueues).empty()) {
      feature::put_pair(out, "+key.queues", std::to_string(before.key_queues));
    }
  } else if (policy != nullptr && plugin::text(policy->value) == "COMPACTION" &&
             find_change(changes, "+=-", kQueueChoice) == nullptr &&
             can_choose_by_key(topic, changes)) {
    const bool copied = plugin::text(policy->key).starts_with('=');
    feature::put_pair(out, copied ? "?=queue.choice" : "?+queue.choice", "KEY");
  }
}

void declare_queue_choice(const tenon_host_feature& broker) {
  tenon_attribute attribute{};
  attribute.size = sizeof attribute;
  attribute.table = TENON_CONFIG_TOPIC;
  attribute.key = plugin::str(kQueueChoice);
  attribute.values = plugin::str("PRODUCER KEY");
  attribute.neutral = plugin::str("PRODUCER");
  attribute.flags = TENON_ATTRIBUTE_GUARDED | TENON_ATTRIBUTE_FIXED;
  broker.declare_attribute(broker.ctx, &attribute);
  attribute.key = plugin::str(kKeyQueues);
  attribute.values = attribute.neutral = {};
  attribute.min = 1;
  attribute.max = INT32_MAX;
  attribute.flags = TENON_ATTRIBUTE_NUMBER | TENON_ATTRIBUTE_FIXED;
  broker.declare_attribute(broker.ctx, &attribute);
}

Result<> check_queue_choice(const tenon_attribute_change& change) {
  const Placement before = placement_of(plugin::text(change.before));
  const Placement after = placement_of(plugin::text(change.after));
  if (!after.by_key) {
    return ok();
  }
  if ((change.before.len != 0 && !before.named) ||
      !settings_of(plugin::text(change.after)).policy.compacted) {
    return Error{Errc::kInvalid, "queue.choice=KEY can be set only on a new, compacted topic"};
  }
  if (after.by_priority) {
    return Error{Errc::kInvalid,
                 "key and priority cannot both choose the queue; create the topic with the "
                 "attribute queue.choice=PRODUCER"};
  }
  const std::int64_t needed =
      std::max<std::int64_t>((before.by_key ? before : after).key_queues, 1);
  if (after.key_queues != needed || std::min(after.read_queues, after.write_queues) < needed) {
    return Error{Errc::kInvalid,
                 "the key chooses the queue in this compacted topic, so it keeps its " +
                     std::to_string(needed) +
                     " queues for reading and writing; to move its keys, send them to a new topic"};
  }
  return ok();
}

Result<std::uint32_t> KeyedSends::place(feature::Broker& broker, const tenon_record& send) {
  const std::vector<std::string_view> keys = keys_in(send);
  if (std::ranges::any_of(keys, &std::string_view::empty)) {
    return Error{Errc::kInvalid, "each message of a compacted topic needs a key"};
  }
  const std::uint32_t queues = queues_of(broker, plugin::text(send.topic));
  if (queues == 0) {
    return send.queue_id;
  }
  if (keys.size() > 1) {
    if (send.inner_phys == nullptr || keys.size() != send.count) {
      return Error{Errc::kInvalid, "this broker cannot put a batch into the queues of its keys"};
    }
    std::ranges::transform(
        keys, send.inner_phys, [queues](auto key) { return queue_for_key(key, queues); });
  }
  return queue_for_key(keys.front(), queues);
}

std::uint32_t KeyedSends::queues_of(feature::Broker& broker, std::string_view topic) {
  const std::scoped_lock lock(mutex_);
  if (const std::uint64_t now = broker.log().state().config_version;
      std::exchange(config_version_, now) != now) {
    queues_.clear();
  }
  if (const auto known = queues_.find(topic); known != queues_.end()) {
    return known->second;
  }
  std::string json;
  const auto put = [](void* ctx, const tenon_kv* pair, std::size_t /*n*/) noexcept {
    *static_cast<std::string*>(ctx) = plugin::text(pair->value);
  };
  const tenon_sink sink{sizeof sink, 0, &json, put};
  broker.api().config(broker.api().ctx, TENON_CONFIG_TOPIC, plugin::str(topic), &sink);
  const Placement placement = placement_of(json);
  const std::int64_t queues =
      placement.by_key ? std::clamp<std::int64_t>(placement.key_queues, 0, INT32_MAX) : 0;
  return queues_[std::string(topic)] = static_cast<std::uint32_t>(queues);
}

}  // namespace tenon::archive

#include "tenon/store_tool/tail.h"

#include "tenon/base/text.h"
#include "tenon/plugin/deletion_record.hpp"
#include "tenon/proto/command.h"
#include "tenon/proto/cut_tail.h"
#include "tenon/proto/fields.h"

#include <algorithm>
#include <array>
#include <vector>

namespace tenon::store_tool {
namespace {

std::string_view tail_property(const proto::MessageView& m, std::string_view name) {
  return proto::find_property(m.properties, name).value_or("");
}

/// The delay and the timer name the entry that a record continues in its prepared offset.
std::optional<WaitingEntry> continued_entry(const proto::MessageView& m) {
  constexpr int kOffsetBits = 46;
  constexpr std::int64_t kDelayBit = std::int64_t{1} << 62;
  if (m.topic == proto::kHalfTopic) {
    const auto first = proto::parse_long(tail_property(m, proto::kFirstHalfProperty));
    return first >= 0 && first < m.queue_offset ? std::optional(WaitingEntry{m.topic, 0, *first})
                                                : std::nullopt;
  }
  if (m.prepared_offset >= 0) {
    return std::nullopt;
  }
  const std::int64_t bits = -1 - m.prepared_offset;
  if (bits < kDelayBit) {
    return WaitingEntry{proto::kTimerTopic, 0, bits};
  }
  return WaitingEntry{proto::kScheduleTopic,
                      static_cast<std::int32_t>((bits - kDelayBit) >> kOffsetBits) - 1,
                      bits & ((std::int64_t{1} << kOffsetBits) - 1)};
}

bool is_undecided(const proto::MessageView& m) {
  return m.topic == proto::kHalfTopic || m.topic == proto::kGivenUpTopic;
}

/// Leaves out what the broker has added, and what would make a delivered message wait again.
std::string properties_to_send(const proto::MessageView& m, std::string_view all) {
  using namespace proto::prop;
  constexpr std::array kAdded{kWait,
                              kRealTopic,
                              kRealQueueId,
                              kCluster,
                              kInnerNum,
                              kInnerBase,
                              kInnerMultiQueueOffset,
                              proto::kInnerFormatProperty,
                              proto::kFirstHalfProperty,
                              std::string_view("TRANSACTION_CHECK_TIMES")};
  constexpr std::array kWaiting{kTransactionPrepared,
                                kTimerDelaySec,
                                kTimerDelayMs,
                                kTimerDeliverMs,
                                kTimerOutMs,
                                kTimerEnqueueMs,
                                kTimerDequeueMs,
                                kTimerRollTimes};
  const bool is_lite = proto::find_property(all, "__LITE_TOPIC").has_value();
  std::string kept;
  for (proto::PropertyIterator it(all); it.next();) {
    const bool is_spent = std::ranges::count(kAdded, it.name()) > 0 ||
                          (std::ranges::count(kWaiting, it.name()) > 0 && !is_undecided(m)) ||
                          (it.name() == kDelay && m.topic != proto::kScheduleTopic) ||
                          (it.name() == kInnerMultiDispatch && is_lite);
    if (!is_spent) {
      proto::append_property(kept, it.name(), it.value());
    }
  }
  if (m.topic == proto::kTimerTopic) {
    // The stored time is just before the due one. RocketMQ rounds it down to a second.
    const std::int64_t out_ms = std::clamp<std::int64_t>(
        proto::parse_long(tail_property(m, kTimerOutMs)).value_or(0), 0, INT64_MAX / 2);
    proto::append_property(
        kept, kTimerDeliverMs, std::to_string(out_ms + (out_ms % 1000 == 0 ? 1000 : 1)));
  }
  return kept;
}

TailMessage tail_message(const proto::MessageView& m, std::string_view properties) {
  using namespace proto::sys_flag;
  const std::string_view topic = proto::destination_of(m);
  return {
      .stored = m,
      .topic = topic,
      .queue_id = topic == m.topic
                      ? m.queue_id
                      : proto::parse_int(tail_property(m, proto::prop::kRealQueueId)).value_or(0),
      .sys_flag = (m.sys_flag & (kCompressed | kCompressionMask | kMultiTags)) |
                  (is_undecided(m) ? kTransactionPrepared : 0),
      .properties = properties_to_send(m, properties),
      .origin = continued_entry(m)};
}

}  // namespace

Tail::Tail(std::span<const std::byte> bytes, std::uint64_t begin)
    : bytes_(bytes),
      begin_(begin) {
  proto::walk_tail(bytes_, begin_, [this](const proto::MessageView& m) { survey(m); });
}

void Tail::survey(const proto::MessageView& m) {
  using namespace proto::sys_flag;
  const auto earlier = continued_entry(m);
  if (m.topic == plugin::kDeletionsTopic) {
    const auto all = plugin::parse_deletions(as_text(m.body));
    for (const plugin::Deletion& one : all.value_or(std::vector<plugin::Deletion>())) {
      std::uint64_t& last = deleted_[one.name];
      last = std::max(last, position_of(one, static_cast<std::uint64_t>(m.phys_offset)));
    }
  } else if (m.topic == "RMQ_SYS_TRANS_OP_HALF_TOPIC") {
    for (const std::string& offset : split_list(as_text(m.body), ",")) {
      ended_.insert({proto::kHalfTopic, 0, proto::parse_long(offset).value_or(-1)});
    }
  } else if (m.topic == proto::kTimerTopic &&
             !tail_property(m, proto::prop::kTimerDelUniqKey).empty()) {
    recalled_.emplace(tail_property(m, proto::prop::kRealTopic),
                      tail_property(m, proto::prop::kUniqKey));
  } else if (earlier && m.topic == proto::kHalfTopic) {
    std::int64_t& last = last_copy_.try_emplace(earlier->offset, earlier->offset).first->second;
    ended_.insert({proto::kHalfTopic, 0, std::exchange(last, m.queue_offset)});
  } else if (earlier && !proto::destination_of(m).empty()) {
    ended_.insert(*earlier);
  } else if ((m.sys_flag & kTransactionMask) == kTransactionCommit) {
    committed_.insert(m.prepared_offset);
  }
}

bool Tail::has_ended(const proto::MessageView& m) const {
  // No queue has a record that is flagged as prepared or as rolled back.
  return (m.sys_flag & proto::sys_flag::kTransactionPrepared) != 0 ||
         ended_.contains({m.topic, m.queue_id, m.queue_offset}) ||
         (m.topic == proto::kHalfTopic && committed_.contains(m.phys_offset)) ||
         (m.topic == proto::kTimerTopic &&
          recalled_.contains({proto::destination_of(m), tail_property(m, proto::prop::kUniqKey)}));
}

std::uint64_t Tail::for_each(const std::function<void(const TailMessage&)>& use) const {
  std::uint64_t unopened = 0;
  const std::uint64_t damaged = proto::walk_tail(bytes_, begin_, [&](const proto::MessageView& m) {
    if (proto::destination_of(m).empty() || has_ended(m)) {
      return;
    }
    if (proto::inner_batch_count(m) == 0) {
      use(tail_message(m, m.properties));
      return;
    }
    proto::InnerBatch batch(m);
    unopened += batch.count() == 0 ? 1U : 0U;
    while (batch.next()) {
      std::string properties;
      batch.append_properties(properties);
      use(tail_message(batch.message(), properties));
    }
  });
  return damaged + unopened;
}

std::uint64_t Tail::deleted_at(std::string_view topic) const {
  const auto found = deleted_.find(topic);
  return found == deleted_.end() ? 0 : found->second;
}

}  // namespace tenon::store_tool

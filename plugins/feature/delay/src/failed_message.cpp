#include "failed_message.h"

#include "tenon/base/endian.h"
#include "tenon/proto/batch_positions.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <vector>

namespace tenon::feature {
namespace {

/// A body may hold what looks like a record, but no queue leads there.
bool is_in_its_queue(const Log& log, const proto::MessageView& m) {
  const tenon_queue queue = log.find_queue(m.topic, static_cast<std::uint32_t>(m.queue_id));
  QueueSlice slice;
  return queue != 0 && read_entries(log, queue, m.queue_offset, slice) &&
         slice.entries[0].phys == static_cast<std::uint64_t>(m.phys_offset);
}

/// Adds where a short batch may begin that ends before `position` and has messages enough to reach it.
/// @return false if a part of that range is no longer in the log
bool find_small_batches(const Log& log, std::uint64_t position, std::vector<std::int64_t>& found) {
  const tenon_log_bounds bounds = log.log_bounds();
  const std::uint64_t lowest =
      position - std::min<std::uint64_t>(position, proto::kInnerBatchMaxMessages);
  const std::uint64_t from = std::max(lowest, bounds.min_phys);
  const std::uint64_t end = std::min(position, bounds.end);
  Records reader(log);
  std::string bytes;
  for (std::uint64_t at = from; at < end; at = from + bytes.size()) {
    const auto piece = reader.fetch_raw(at, static_cast<std::uint32_t>(end - at));
    if (piece.empty()) {
      return false;
    }
    bytes += as_text(piece);
  }
  for (std::size_t at = 0; at + proto::kRecordBornMsAt <= bytes.size(); ++at) {
    const auto* const head = reinterpret_cast<const std::byte*>(&bytes[at]);
    if (load_be<std::uint64_t>(head + proto::kRecordPhysOffsetAt) == from + at &&
        (load_be<std::int32_t>(head + proto::kRecordSysFlagAt) & proto::sys_flag::kInnerBatch) !=
            0 &&
        at + load_be<std::uint32_t>(head) <= bytes.size()) {
      found.push_back(static_cast<std::int64_t>(from + at));
    }
  }
  return from == lowest;
}

/// Chooses among the messages that a consumer may know under one position.
class Candidates {
 public:
  static constexpr int kByTopic = 1;
  static constexpr int kById = 2;

  Candidates(const Request& request, std::int64_t position)
      : id_(request.command.field("originMsgId").value_or("")),
        topic_(request.command.field("originTopic").value_or("")),
        position_(position) {}

  bool may_be(proto::MessageView m) const {
    m.phys_offset = position_;
    return is_id_of(id_, m);
  }
  int rank_of(const proto::MessageView& m) const {
    const bool by_topic =
        topic_.empty() || is_named(m.topic) ||
        is_named(proto::find_property(m.properties, proto::prop::kRetryTopic).value_or(""));
    const bool by_id = proto::find_property(m.properties, proto::prop::kUniqKey) == id_;
    return may_be(m) ? (by_id ? kById : 0) + (by_topic ? kByTopic : 0) : 0;
  }

  void add(const proto::MessageView& m) {
    if (const int rank = rank_of(m); rank > rank_) {
      rank_ = rank;
      ambiguous_ = false;
      best_.keep(m);
    } else if (const auto& best = best_.view; rank == rank_ && rank > 0) {
      // Either of two equal messages makes the same retry.
      ambiguous_ = ambiguous_ || m.topic != best.topic || m.flag != best.flag ||
                   m.properties != best.properties || as_text(m.body) != as_text(best.body);
    }
  }
  /// Adds `count` messages of a batch, from the one at `index` on.
  void add_of(const proto::MessageView& record, std::int64_t index, std::int32_t count) {
    proto::InnerBatch batch(record);
    std::string properties;
    for (bool more = batch.seek(record.queue_offset + index); more && count-- > 0;
         more = batch.next()) {
      properties.clear();
      batch.append_properties(properties);
      proto::MessageView m = batch.message();
      m.properties = properties;
      add(m);
    }
  }
  std::optional<proto::MessageView> chosen() const {
    return rank_ > 0 && !ambiguous_ ? std::optional(best_.view) : std::nullopt;
  }

 private:
  /// A client may leave out the namespace.
  bool is_named(std::string_view topic) const {
    return topic == topic_ ||
           (topic.ends_with(topic_) && topic[topic.size() - topic_.size() - 1] == '%');
  }

  std::string_view id_;
  std::string_view topic_;
  std::int64_t position_;
  FailedMessage best_{};
  int rank_ = 0;
  bool ambiguous_ = false;
};

/// Adds the messages to which release 1.3.0 gives this position, although their batch ends before it.
/// @return whether there are any, or may be
bool add_overlapping(const Log& log, std::int64_t position, Candidates& candidates) {
  std::vector<std::int64_t> starts;
  bool any = !find_small_batches(log, static_cast<std::uint64_t>(position), starts);
  Records reader(log);
  for (const std::int64_t start : starts) {
    const auto batch = reader.fetch_at(start) ? reader.record(0) : std::nullopt;
    const std::int64_t index = position - proto::inner_position(start, 0);
    if (batch && index < proto::inner_batch_count(*batch)) {
      any = true;
      if (is_in_its_queue(log, *batch)) {
        candidates.add_of(*batch, index, 1);
      }
    }
  }
  return any;
}

}  // namespace

void FailedMessage::keep(const proto::MessageView& m) {
  view = m;
  view.topic = topic_ = m.topic;
  view.properties = properties_ = m.properties;
  view.body = as_bytes(std::string_view(body_ = as_text(m.body)));
}

Result<> FailedMessage::find(const Log& log, const Request& request, std::int64_t position) {
  const auto not_found = [position](std::string_view why) {
    return Error{Errc::kNotFound,
                 fmt::format("look message by offset failed, {}{}", position, why)};
  };
  Records reader(log);
  const auto there = reader.fetch_at(position) ? reader.record(0) : std::nullopt;
  const bool is_batch = there && (there->sys_flag & proto::sys_flag::kInnerBatch) != 0;
  const bool is_short = is_batch && proto::is_short_batch(*there);
  Candidates candidates(request, position);
  const bool is_certain =
      there && !is_batch && candidates.rank_of(*there) == Candidates::kById + Candidates::kByTopic;
  const bool is_shared =
      (!is_certain && position > 0 && add_overlapping(log, position, candidates)) || is_short;
  if (is_short) {
    candidates.add_of(*there, 0, proto::kInnerBatchMaxMessages);
  } else if (is_shared && there && !is_batch) {
    candidates.add(*there);
  }
  const auto chosen = candidates.chosen();
  if (chosen ? !request.may_use(chosen->phys_offset) : !there || !request.may_use(position)) {
    return not_found("");
  }
  if (chosen) {
    keep(*chosen);
  } else if (is_batch) {
    // The position does not say which of its messages has failed. This remark is RocketMQ's.
    return Error{Errc::kInvalid, "MESSAGE_ILLEGAL"};
  } else if (!candidates.may_be(*there)) {
    return not_found(": the message there has another id");
  } else if (is_shared) {
    return not_found(": a message of an earlier batch may have the same offset");
  } else {
    keep(*there);
  }
  return ok();
}

}  // namespace tenon::feature

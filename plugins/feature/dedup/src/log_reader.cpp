#include "log_reader.h"

#include "tenon/base/endian.h"
#include "tenon/proto/batch_positions.h"
#include "tenon/record/log_walk.h"

#include <algorithm>
#include <cstddef>
#include <span>

namespace tenon::dedup {
namespace {

constexpr std::uint32_t kFrameHeadBytes = 8;  ///< length and magic
constexpr std::uint32_t kPieceBytes = 1U << 20;

std::optional<proto::MessageView> record_at(record::Records& records, std::uint64_t phys) noexcept {
  const auto head = records.fetch_raw(phys, kFrameHeadBytes);
  if (head.size() < kFrameHeadBytes) {
    return std::nullopt;
  }
  records.fetch_raw(phys, load_be<std::uint32_t>(head.data()));
  const auto m = records.record(0);
  return m && static_cast<std::uint64_t>(m->phys_offset) == phys ? m : std::nullopt;
}

}  // namespace

std::optional<proto::MessageView> Messages::at(std::uint64_t phys) {
  if (auto m = in_batch(phys)) {
    return m;
  }
  if (auto m = record_at(record_, phys)) {
    return m;
  }
  read_batch_of(phys);
  return in_batch(phys);
}

std::optional<proto::MessageView> Messages::at(
    std::uint64_t phys, const std::function<bool(std::string_view)>& wanted) {
  if (auto m = at(phys); !m || in_batch(phys) || !proto::is_short_batch(*m)) {
    return m;
  }
  if (!in_batch(phys + 1)) {
    read_batch_of(phys + 1);
  }
  for (std::size_t step = 0; step < entries_.size(); ++step) {
    if (const std::size_t index = (last_found_ + step) % entries_.size(); wanted(entries_[index])) {
      last_found_ = index;
      proto::MessageView m = whole_;
      m.queue_offset += static_cast<std::int64_t>(index);
      m.properties = entries_[index];
      return m;
    }
  }
  return std::nullopt;
}

std::optional<proto::MessageView> Messages::after(std::uint64_t phys, std::uint32_t bytes) {
  const auto next = in_batch(phys) ? in_batch(phys + 1) : std::nullopt;
  return next ? next : record_at(record_, phys + bytes);
}

std::optional<proto::MessageView> Messages::in_batch(std::uint64_t phys) const {
  const auto first = static_cast<std::uint64_t>(proto::inner_position(whole_.phys_offset, 0));
  if (phys < first || phys - first >= entries_.size() ||
      phys - first + 1 >= static_cast<std::uint64_t>(whole_.total_bytes)) {
    return std::nullopt;
  }
  const auto index = static_cast<std::int32_t>(phys - first);
  proto::MessageView m = whole_;
  m.total_bytes -= 1 + index;
  m.phys_offset = static_cast<std::int64_t>(phys);
  m.queue_offset += index;
  m.properties = entries_[phys - first];
  return m;
}

/// Its record begins at most kInnerBatchMaxMessages bytes before, and names its own position.
void Messages::read_batch_of(std::uint64_t phys) {
  constexpr std::uint64_t kHeadBytes = proto::kRecordPhysOffsetAt + sizeof(std::uint64_t);
  const std::uint64_t from = std::max(
      log_.segment_of(phys), phys - std::min<std::uint64_t>(phys, proto::kInnerBatchMaxMessages));
  const auto piece = record_.fetch_raw(from, static_cast<std::uint32_t>(phys - from + kHeadBytes));
  entries_.clear();
  for (std::uint64_t at = phys; at-- > from && entries_.empty();) {
    if (at - from + kHeadBytes > piece.size() ||
        load_be<std::uint64_t>(&piece[at - from + proto::kRecordPhysOffsetAt]) != at) {
      continue;
    }
    whole_ = record_at(batch_, at).value_or(proto::MessageView{});
    proto::InnerBatch batch(whole_);
    for (inflated_ = batch.inflated(); batch.next();) {
      entries_.push_back(batch.message().properties);
    }
  }
}

bool LogReader::is_queued(const proto::MessageView& m) const noexcept {
  const auto phys = static_cast<std::uint64_t>(m.phys_offset);
  if (phys >= log_bounds().dispatched) {
    return true;
  }
  const tenon_queue queue = find_queue(m.topic, static_cast<std::uint32_t>(m.queue_id));
  record::QueueSlice slice;
  return queue != 0 && read_entries(*this, queue, m.queue_offset, slice) &&
         slice.entries[0].phys <= phys &&
         slice.entries[0].phys + slice.entries[0].bytes ==
             phys + static_cast<std::uint64_t>(m.total_bytes);
}

bool LogReader::scan(std::uint64_t from,
                     std::uint64_t to,
                     const std::function<void(const proto::MessageView&)>& visit) const {
  proto::MessageView m;
  return record::walk_log(*this, {from, to}, [&](std::uint64_t, std::span<const std::byte> bytes) {
    if (proto::decode_message(bytes, m).has_value()) {
      proto::for_each_message(m, visit);
    }
    return true;
  });
}

/// A record names its own position. Since a body can imitate that, its queue must name it too.
std::uint64_t LogReader::record_before(std::uint64_t end, std::uint64_t bytes) const {
  constexpr std::size_t kHeadBytes = proto::kRecordPhysOffsetAt + sizeof(std::uint64_t);
  const std::uint64_t segment = segment_of(end - 1);
  record::Records pieces(*this);
  record::Records candidate(*this);
  record::QueueSlice slice;
  for (; bytes < end - segment; bytes *= 2) {
    const std::uint64_t from = end - bytes;
    const auto piece = pieces.fetch_raw(
        from, static_cast<std::uint32_t>(std::min<std::uint64_t>(bytes, kPieceBytes)));
    for (std::size_t at = 0; at + kHeadBytes <= piece.size(); ++at) {
      if (load_be<std::uint64_t>(&piece[at + proto::kRecordPhysOffsetAt]) != from + at) {
        continue;
      }
      const auto m = record_at(candidate, from + at);
      const tenon_queue queue =
          m ? find_queue(m->topic, static_cast<std::uint32_t>(m->queue_id)) : 0;
      if (queue != 0 && read_entries(*this, queue, m->queue_offset, slice) &&
          slice.entries[0].phys == from + at) {
        return from + at;
      }
    }
  }
  return segment;
}

std::uint64_t LogReader::segment_of(std::uint64_t phys) const noexcept {
  const std::uint64_t bytes = info().segment_bytes;
  return std::max(bytes == 0 ? 0 : phys - phys % bytes, log_bounds().min_phys);
}

}  // namespace tenon::dedup

#include "state/packed_topics.h"

#include "tenon/base/endian.h"
#include "tenon/base/log.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/record/log_reader.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

Result<> set_packed(Topics& topics, const proto::TopicConfig& old) {
  const AttributeChanges changes{{"+queue.type", "BatchCQ"}, {"+batch.compression", "true"}};
  proto::TopicConfig next = old;
  // The old master has accepted these, so attributes that forbid them are out of date.
  if (!topics.attribute_rules().apply(&old, changes, next)) {
    TENON_TRY(topics.attribute_rules().apply(nullptr, changes, next));
  }
  log_warn("broker",
           "the old master never told that a topic has compressed batches; it gets "
           "batch.compression, check its other attributes topic={}",
           old.name);
  return topics.adopt(std::move(next));
}

}  // namespace

Result<> recover_packed_topics(const Log& log, Topics& topics, std::uint64_t phys) {
  constexpr std::size_t kPositionAt = 28;
  const std::uint64_t segment = log.info().segment_bytes;
  const tenon_log_bounds bounds = log.log_bounds();
  record::Records records(log);
  proto::MessageView m;
  for (phys = std::max(phys, bounds.min_phys); phys < bounds.frame_end;) {
    const std::uint64_t end = std::min(bounds.frame_end, phys - phys % segment + segment);
    const auto bytes = records.fetch_raw(phys, static_cast<std::uint32_t>(end - phys));
    for (std::size_t at = 0; at + kPositionAt + sizeof phys <= bytes.size();) {
      // A record names its own position, and so it is found behind damage too.
      const bool is_record = load_be<std::uint64_t>(&bytes[at + kPositionAt]) == phys + at &&
                             proto::decode_message(bytes.subspan(at), m).has_value();
      const TopicPtr topic =
          is_record && proto::is_packed_batch(m) ? topics.find(m.topic) : nullptr;
      if (topic && !topic->packs_batches() && phys + at >= log.deleted_at(m.topic)) {
        TENON_TRY(set_packed(topics, topic->config()));
      }
      at += is_record ? static_cast<std::size_t>(m.total_bytes) : 1;
    }
    phys = end;
  }
  return ok();
}

}  // namespace tenon::broker

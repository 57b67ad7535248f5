#include "state/packed_topics.h"

#include "tenon/base/endian.h"
#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/bodies_admin.h"
#include "tenon/proto/inner_batch.h"
#include "tenon/record/log_reader.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

Result<> set_packed(Topics& topics, const proto::TopicConfig& old) {
  const AttributeChanges changes{{"+queue.type", "BatchCQ"}, {"+batch.compression", "true"}};
  proto::TopicConfig next = old;
  // Only attributes that cannot change forbid these. Then all belong to a deleted topic of that name.
  if (!topics.attribute_rules().apply(&old, changes, next)) {
    TENON_TRY(topics.attribute_rules().apply(nullptr, changes, next));
  }
  log_warn("broker",
           "the old master never told that a topic has compressed batches; it gets "
           "batch.compression, check its other attributes topic={} earlier_settings={}",
           old.name,
           quote_text(proto::encode(old)));
  return topics.adopt(std::move(next));
}

}  // namespace

Result<> recover_packed_topics(const Log& log, Topics& topics, std::uint64_t phys) {
  constexpr std::size_t kPositionAt = proto::kRecordPhysOffsetAt;
  const std::uint64_t segment = log.info().segment_bytes;
  const tenon_log_bounds bounds = log.log_bounds();
  record::Records records(log);
  proto::MessageView m;
  for (phys = std::max(phys, bounds.min_phys); phys < bounds.frame_end;) {
    const std::uint64_t end = std::min(bounds.frame_end, phys - phys % segment + segment);
    const auto bytes = records.fetch_raw(phys, static_cast<std::uint32_t>(end - phys));
    const bool is_short = bytes.size() < end - phys;
    std::size_t at = 0;
    while (at + kPositionAt + sizeof phys <= bytes.size()) {
      // A record names its own position, and so it is found behind damage too.
      const bool is_record = load_be<std::uint64_t>(&bytes[at + kPositionAt]) == phys + at &&
                             proto::decode_message(bytes.subspan(at), m).has_value();
      if (!is_record && is_short) {
        break;  // the next piece begins with it
      }
      const TopicPtr topic =
          is_record && proto::is_packed_batch(m) ? topics.find(m.topic) : nullptr;
      if (topic && !topic->packs_batches() && phys + at >= log.deleted_at(m.topic)) {
        TENON_TRY(set_packed(topics, topic->config()));
      }
      at += is_record ? static_cast<std::size_t>(m.total_bytes) : 1;
    }
    if (is_short && at == 0 && phys >= log.log_bounds().min_phys) {
      log_error("broker",
                "a part of the log cannot be searched for compressed batches; if a topic got "
                "batch.compression just before the fail-over, set it again from={} to={}",
                phys,
                end);
    }
    phys = is_short && at != 0 ? phys + at : end;
  }
  return ok();
}

}  // namespace tenon::broker

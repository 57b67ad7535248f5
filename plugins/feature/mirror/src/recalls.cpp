#include "recalls.h"

#include "pulled.h"

#include "tenon/feature/dispatch.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>

#include <algorithm>
#include <span>

namespace tenon::mirror {

bool Recalls::add(const proto::MessageView& record) {
  const std::string_view key = property_of(record, proto::prop::kTimerDelUniqKey);
  if (!key.empty()) {
    all_.emplace(key, number_in(record, proto::prop::kTimerOutMs));
  }
  return !key.empty();
}

Result<> Recalls::read_local(feature::Broker& broker) {
  const feature::Log& log = broker.log();
  if (!feature::wait_dispatched(log)) {
    return Error{Errc::kBusy, "the local queues are behind the log"};
  }
  tenon_pull pull{};
  pull.size = sizeof pull;
  pull.queue = log.find_queue(proto::kTimerTopic, 0);
  pull.count_max = 1024;
  pull.filter_type = plugin::str("TAG");
  pull.filter = plugin::str("_RECALL_TAG_");
  pull.ctx = this;
  pull.put = [](void* ctx, tenon_bytes bytes) noexcept {
    if (const auto record = proto::decode_message(std::as_bytes(plugin::bytes(bytes)))) {
      static_cast<Recalls*>(ctx)->add(record.value());
    }
  };
  for (const tenon_queue_bounds bounds = log.bounds(pull.queue);
       (pull.offset = std::max(next_, bounds.min_offset)) < bounds.max_offset;) {
    if (broker.api().pull(broker.api().ctx, &pull, &next_, nullptr) < 0 || next_ <= pull.offset) {
      return Error{Errc::kIo,
                   fmt::format("the local recalls cannot be read at offset {}", pull.offset)};
    }
  }
  return ok();
}

bool Recalls::has(const proto::MessageView& message) const {
  // A recall reaches only as far as in the timer, since the id may be scheduled again for later.
  constexpr std::int64_t kReachMs = 2000;
  const std::int64_t out_ms = all_.empty() ? 0 : number_in(message, proto::prop::kTimerOutMs);
  if (out_ms == 0) {
    return false;
  }
  const auto names = [&](const std::string& key) {
    const auto found = all_.lower_bound({key, out_ms - kReachMs});
    return found != all_.end() && found->first == key && found->second <= out_ms + kReachMs;
  };
  const std::string id(property_of(message, proto::prop::kUniqKey));
  return names(id) ||
         names(fmt::format("{}+{}", property_of(message, proto::prop::kRealTopic), id));
}

}  // namespace tenon::mirror

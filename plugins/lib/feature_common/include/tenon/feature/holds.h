// How waiting messages outlive a short log: they hold their segments, or are stored again in time.
#pragma once

#include "tenon/feature/broker.h"

#include <cstdint>
#include <optional>
#include <string_view>

namespace tenon::feature {

/// The position of a queue's first message from an offset on; nothing if there is none. A queue that
/// cannot be read needs the whole log.
std::optional<std::uint64_t> waiting_position(const Log& log,
                                              std::string_view topic,
                                              std::uint32_t queue_id,
                                              std::int64_t from);
/// For tenon_feature.holds: the messages of that queue wait from this offset on.
void hold_from(const Log& log,
               std::string_view topic,
               std::uint32_t queue_id,
               std::int64_t from,
               const tenon_queue_sink& out);
/// The same for a feature's state, which begins at this offset of a topic with one queue, and which its
/// master stores again on relieve. An expired state holds nothing, because the master may be one that
/// does not do that.
void hold_state(Broker& broker,
                std::string_view topic,
                std::int64_t from,
                const tenon_queue_sink& out);
/// A record that is stored again at this age is well ahead of the expiry of its segment.
std::int64_t carry_after_ms(const Broker& broker) noexcept;

}  // namespace tenon::feature

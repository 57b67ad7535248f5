// Which topics have a retention of their own. tenon.archive carries it out, and other features hold
// no segments for such a topic. Settings are RocketMQ's JSON. Thread: any.
#pragma once

#include "tenon/feature/broker.h"

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace tenon::feature {

inline constexpr std::string_view kReserveTime = "reserve.time";
inline constexpr std::string_view kReserveSize = "reserve.size";
inline constexpr std::string_view kCleanupPolicy = "cleanup.policy";
/// Of a consumer group: the topic whose retention its retries and dead letters have.
inline constexpr std::string_view kReserveTopic = "reserve.topic";

/// Calls use(name, settings) for a topic or consumer group, or with an empty name for each.
/// @param table  TENON_CONFIG_...
void visit_settings(const Broker& broker,
                    std::uint32_t table,
                    std::string_view name,
                    std::function<void(std::string_view, std::string_view)> use);
/// Empty if there is no such topic or consumer group.
std::string settings_named(const Broker& broker, std::uint32_t table, std::string_view name);

/// Empty if it is not set.
std::string attribute_of(std::string_view settings,
                         std::string_view key,
                         std::string_view member = "attributes");
/// Of a guarded attribute; empty unless it is in force.
std::string attribute_in_force(std::string_view settings, std::string_view key);

/// Whether a topic's own attributes leave its retention open.
bool may_follow(std::string_view settings);
/// The topic whose retention this one follows; empty if there is none.
std::string followed_topic(const Broker& broker, std::string_view topic, std::string_view settings);
bool has_own_retention(const Broker& broker, std::string_view topic);

}  // namespace tenon::feature

// Messages that a feature writes: deliveries, retries, and what can never be delivered.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/proto/message.h"
#include "tenon/proto/topics.h"
#include "tenon/record/convert.h"

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::feature {

using record::to_record;

/// Appends one message to m.topic, which need not be in the table. Offsets and store time of `m` are
/// ignored. Blocks while others append. @param flags  TENON_APPEND_...
[[nodiscard]] tenon_append_result put_message(Log& log,
                                              const proto::MessageRecord& m,
                                              std::uint32_t flags = 0,
                                              const Origin& origin = {});

/// The fields that a copy of a stored record takes over; topic, queue and properties are the caller's.
proto::MessageRecord copy_of(const proto::MessageView& view) noexcept;

/// Whether a put with this status would fail again whenever it is tried.
constexpr bool is_permanent_failure(tenon_status status) noexcept {
  return status == TENON_INVALID || status == TENON_LIMIT;
}
/// Appends the property unless the text would be longer than a record allows. @return whether it did
bool append_if_room(std::string& properties, std::string_view name, std::string_view value);

/// Sets topic and queue to REAL_TOPIC and REAL_QID of the properties.
/// @return why it cannot go there; empty if it can
std::string_view restore_real_topic(proto::MessageRecord& m) noexcept;

/// Puts a copy into proto::kUndeliverableTopic and logs it. One that even that topic refuses for good is only
/// logged. Thread: one that may block on the disk.
/// @param mark  prepared offset of the copy
/// @return negative: nothing happened, try again later
[[nodiscard]] tenon_status set_aside(Broker& broker,
                                     const proto::MessageView& message,
                                     std::int64_t mark,
                                     std::string_view reason);
/// The reason for a put that was refused for good.
inline constexpr std::string_view kRefusedByStore =
    "the store refuses it: too large for a log file, or its properties are too long";

/// The properties for a retry or dead letter of this message. A retry that was sent on to an ordinary
/// topic is a message of that topic, and loses RETRY_TOPIC and ORIGIN_MESSAGE_ID.
std::string without_earlier_failure(const proto::MessageView& message);
/// The properties with which a waiting message goes on in a timer. One of a delay level becomes a
/// scheduled one, since its delay would otherwise restart.
std::string properties_for_timer(const proto::MessageView& message, std::int64_t due_ms);
/// Whether a send is of a message that has waited in a broker, and that its consumer sends on.
bool has_waited_before(std::string_view properties) noexcept;
/// Removes from a send what the timer has added at an earlier delivery.
void remove_timer_history(const tenon_verdict& verdict) noexcept;

/// Whether a send with this flag may be held back: it is no part of a transaction, or a committed one.
constexpr bool may_be_delayed(std::int32_t sys_flag) noexcept {
  const std::int32_t type = sys_flag & proto::sys_flag::kTransactionMask;
  return type == 0 || type == proto::sys_flag::kTransactionCommit;
}

}  // namespace tenon::feature

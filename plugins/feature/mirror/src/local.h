// Local gives the mirror access to this broker's topics, consumer groups and queues.
#pragma once

#include "state.h"

#include "tenon/feature/broker.h"
#include "tenon/ops/status.h"
#include "tenon/proto/command.h"

#include <functional>
#include <mutex>
#include <optional>
#include <string>

namespace tenon::mirror {

inline constexpr std::int64_t kRetentionHourMs = 3'600'000;

/// Only the mirror's thread uses this class, but any thread may call is_changing().
class Local {
 public:
  explicit Local(feature::Broker& broker)
      : broker_(broker) {}

  feature::Broker& broker() const noexcept { return broker_; }
  feature::Log& log() const noexcept { return broker_.log(); }

  std::int64_t retention_ms() const {
    return broker_.number("retention.file_reserved_hours") * kRetentionHourMs;
  }
  /// The mirror is a producer here, so it copies nothing while the disk is full.
  bool is_full() const noexcept { return broker_.flag("retention.stops_producers"); }
  std::optional<proto::TopicConfig> topic(std::string_view name) const;
  std::optional<proto::SubscriptionGroupConfig> group(std::string_view name) const;
  std::set<std::string> marked_topics() const;  ///< These topics have the attribute `mirror`.
  std::int64_t end_of(std::string_view topic, std::uint32_t queue_id) const noexcept;
  /// The mark describes the queue's last message. Its offset is -1 if that message has expired.
  Result<Mark> last_of(std::string_view topic, std::uint32_t queue_id, std::int64_t since) const;
  std::int64_t offset(std::string_view group, std::string_view topic, std::int32_t id) const;
  void commit(std::string_view group, std::string_view topic, std::int32_t id, std::int64_t offset);
  Result<std::map<std::string, Offsets>> offsets() const;  ///< The keys are consumer groups.
  /// The call makes the group's offsets durable, and ends its pending resets and POP windows.
  Result<> confirm_offsets(const std::string& group);
  /// Afterwards POP has no progress of the group, and so undoes no commit().
  Result<> drop_windows(const std::string& group);
  Result<> note_cut();
  bool has_members(std::string_view group) const;
  /// The result is true if delayed or scheduled messages are bound for the topic.
  Result<bool> has_waiting(const std::string& topic) const;
  Result<> check_all_nodes() const;
  /// @param text  becomes the body if the code is 0, and otherwise the remark.
  void respond(tenon_token ticket, std::int32_t code, std::string_view text) const;

  /// `edits` changes attributes by "+key" and "-key". With `only_checks`, nothing is stored. The
  /// error is kDenied if the broker rejects the settings.
  Result<> set_topic(proto::TopicConfig config,
                     const ops::Attributes& edits,
                     bool only_checks = false);
  Result<> set_group(const proto::SubscriptionGroupConfig& config, bool only_checks = false);
  Result<> delete_topic(const std::string& name);
  /// The result is true while the mirror itself changes this topic's attributes.
  bool is_changing(std::string_view topic) const;
  Result<proto::Command> call(const proto::Command& request) const;

 private:
  feature::Broker& broker_;
  mutable std::mutex mutex_{};
  std::string changing_{};
};

/// The call stores the `wanted` attributes, except those that the broker rejects; `note` says why.
/// `has` holds the local attributes. `copied` holds the keys that came from the source, and is
/// updated.
Result<> set_accepted(
    const ops::Attributes& has,
    const ops::Attributes& wanted,
    Names& copied,
    std::string& note,
    const std::function<Result<>(const ops::Attributes& edits, bool only_checks)>& set);

/// `use` receives the record at a queue offset. The error is kNotFound if it has expired, else kIo.
Result<> read_record(const feature::Log& log,
                     tenon_queue queue,
                     std::int64_t offset,
                     const std::function<void(const proto::MessageView&)>& use);

/// The newest record of TENON_MIRROR, if any, holds the state. `end` receives the position after it.
Result<State> read_state(const feature::Log& log, std::uint64_t& end);

/// The result has all fields of the copy except its topic and queue.
proto::MessageRecord local_copy(const proto::MessageView& original, const proto::HostAddr& here);

}  // namespace tenon::mirror

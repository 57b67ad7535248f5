// This broker as the mirror uses it: its topics, consumer groups and queues.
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

/// Thread: the mirror's; is_changing() any.
class Local {
 public:
  explicit Local(feature::Broker& broker)
      : broker_(broker) {}

  feature::Broker& broker() const noexcept { return broker_; }
  feature::Log& log() const noexcept { return broker_.log(); }

  std::optional<proto::TopicConfig> topic(std::string_view name) const;
  std::optional<proto::SubscriptionGroupConfig> group(std::string_view name) const;
  std::set<std::string> marked_topics() const;  ///< those with the attribute
  std::int64_t end_of(std::string_view topic, std::uint32_t queue_id) const noexcept;
  /// Of the message at the queue's end; without an offset if that is gone.
  Result<Mark> last_of(std::string_view topic, std::uint32_t queue_id) const;
  std::int64_t offset(std::string_view group, std::string_view topic, std::int32_t id) const;
  void commit(std::string_view group, std::string_view topic, std::int32_t id, std::int64_t offset);
  Result<std::map<std::string, Offsets>> offsets() const;  ///< by consumer group
  /// Makes its committed offsets durable, and ends the resets and POP windows that stand against them.
  Result<> confirm_offsets(const std::string& group);
  Result<> note_cut();
  bool has_members(std::string_view group) const;
  /// Whether delayed or scheduled messages are bound for the topic.
  Result<bool> has_waiting(const std::string& topic) const;
  Result<> check_all_nodes() const;
  /// @param text  the body if the code is 0, else the remark
  void respond(tenon_token ticket, std::int32_t code, std::string_view text) const;

  /// @param edits  of attributes, by "+key" and "-key". @param only_checks  nothing changes
  /// @return kDenied if the broker rejects the settings
  Result<> set_topic(proto::TopicConfig config,
                     const ops::Attributes& edits,
                     bool only_checks = false);
  Result<> set_group(const proto::SubscriptionGroupConfig& config, bool only_checks = false);
  Result<> delete_topic(const std::string& name);
  /// Whether a change of this topic's attributes is the mirror's own.
  bool is_changing(std::string_view topic) const;
  Result<proto::Command> call(const proto::Command& request) const;

 private:
  feature::Broker& broker_;
  mutable std::mutex mutex_{};
  std::string changing_{};
};

/// Stores settings with the source's attributes, but for those that the broker rejects one by one.
/// @param has  the local ones. @param copied  the keys that stem from the source, before and afterwards
/// @param note  says why one is left out
Result<> set_accepted(
    const ops::Attributes& has,
    const ops::Attributes& wanted,
    Names& copied,
    std::string& note,
    const std::function<Result<>(const ops::Attributes& edits, bool only_checks)>& set);

/// Calls `use` with the record at a queue offset. @return kNotFound if it has expired, else kIo
Result<> read_record(const feature::Log& log,
                     tenon_queue queue,
                     std::int64_t offset,
                     const std::function<void(const proto::MessageView&)>& use);

/// The newest record of TENON_MIRROR, or an empty state. @param end  receives the position behind it
Result<State> read_state(const feature::Log& log, std::uint64_t& end);

/// The fields of a copy, but for topic and queue.
proto::MessageRecord local_copy(const proto::MessageView& original, const proto::HostAddr& here);

}  // namespace tenon::mirror

// The LMQs of lite topics as the storage has them, and which of their messages are alive.
#pragma once

#include "catalog.h"

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

namespace tenon::pop {

inline constexpr std::string_view kLiteTopicProperty = "__LITE_TOPIC";

/// @return the reason if the topic cannot have lite topics here
Result<> check_lite_parent(feature::Broker& broker,
                           std::string_view name,
                           const TopicSettings* topic);

/// When and where the messages of one lite topic were stored.
class LiteStamps {
 public:
  virtual ~LiteStamps() = default;
  virtual std::int64_t ms_at(std::int64_t offset) = 0;     ///< 0 if it is unknown
  virtual std::uint64_t phys_at(std::int64_t offset) = 0;  ///< UINT64_MAX if it is unknown
  /// The first offset of that range whose message is not known to be older than `ms`, or `end`.
  std::int64_t first_since(std::int64_t ms, std::int64_t begin, std::int64_t end);
};

/// Thread: any, also on a replica.
class LiteQueues {
 public:
  LiteQueues(feature::Broker& broker, Catalog& catalog)
      : broker_(broker),
        catalog_(catalog) {}

  /// Whether the broker and its storage can list and delete them.
  bool manageable() const noexcept;
  /// The LMQs whose names begin with `prefix` and go on with `from` or more, ascending, for as long
  /// as `use` returns true.
  void visit(std::string_view prefix,
             const std::function<bool(const std::string& lmq, tenon_queue)>& use,
             std::string_view from = {}) const;
  /// Whether it has had messages, and all have expired or belong to an earlier parent.
  bool has_expired(std::string_view parent, tenon_queue queue);
  /// The first offset from `from` on that has neither expired nor gone with an earlier parent. The log
  /// tells that, so every master finds the same, whether or not the LMQ was freed in time.
  /// @param searched  lets the next call for this queue go on where this one ends
  std::int64_t first_unexpired(std::string_view parent,
                               tenon_queue queue,
                               std::int64_t from,
                               StoreTime& searched,
                               LiteStamps& stamps);
  /// Waits for the storage, as has_expired does.
  std::int64_t first_unexpired(std::string_view parent, tenon_queue queue, std::int64_t from);
  /// Whether the storage remembers the deletion of a lite topic.
  bool any_was_deleted() const;

 private:
  feature::Broker& broker_;
  Catalog& catalog_;
};

}  // namespace tenon::pop

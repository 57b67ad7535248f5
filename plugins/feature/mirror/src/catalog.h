// A catalog lists the topics, consumer groups and offsets that the source's broker group has now.
#pragma once

#include "source.h"
#include "state.h"

#include "tenon/ops/status.h"

#include <map>
#include <optional>
#include <string>

namespace tenon::mirror {

/// This key in TopicConfig::extra marks a topic whose attributes the source does not report.
inline constexpr const char* kFromRoute = "fromRoute";

struct Catalog {
  struct SourceTopic {
    proto::TopicConfig config{};
    std::string group{};       ///< The topic holds this consumer group's retries or dead letters.
    std::string refusal{};     ///< The topic is not copied, for this reason.
    bool unsupported = false;  ///< The mirror never copies a topic of this kind.
  };
  struct SourceGroup {
    std::optional<proto::SubscriptionGroupConfig> config{};  ///< The source may withhold it.
    Offsets offsets{};
    std::string denied{};  ///< The source withholds some offsets, for this reason.
  };

  std::map<std::string, SourceTopic> topics{};
  std::map<std::string, SourceGroup> groups{};
  /// The delay and timer topics have so many queues.
  std::map<std::string, std::int32_t> waiting{};
  std::map<std::string, std::string> denied{};  ///< The source withholds these topics' routes.
  bool from_tables = false;
};

/// The catalog holds only what the patterns select. The offsets are read before the list of retry
/// topics, so that list covers every failed message that an offset has passed.
/// @param try_tables  is false if the source has lately denied access to its tables.
Result<Catalog> read_catalog(Source& source,
                             const Patterns& topics,
                             const Patterns& groups,
                             bool try_tables);

/// The result names the selected topics that the source has on broker groups outside `copied`.
Result<std::string> uncopied_topics(Source& source,
                                    const Patterns& topics,
                                    const std::set<std::string>& copied);

bool is_copyable_group(std::string_view name);

std::string json_of(const ops::Attributes& attributes);

/// A topic is selected if its messages are or will be copied. The test needs no catalog.
bool is_selected(const State& state, std::string_view topic);

}  // namespace tenon::mirror

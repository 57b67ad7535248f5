// The topics, consumer groups and offsets that the source's broker group has now.
#pragma once

#include "source.h"
#include "state.h"

#include "tenon/ops/status.h"

#include <map>
#include <optional>
#include <string>

namespace tenon::mirror {

/// A member of the settings of a topic whose attributes the source does not tell.
inline constexpr const char* kFromRoute = "fromRoute";

struct Catalog {
  struct SourceTopic {
    proto::TopicConfig config{};
    std::string group{};    ///< whose retries or dead letters it has
    std::string refusal{};  ///< why it is not copied
    bool hopeless = false;  ///< and no operator can change that
  };
  struct SourceGroup {
    std::optional<proto::SubscriptionGroupConfig> config{};  ///< if the source tells it
    Offsets offsets{};
    std::string denied{};  ///< why some of them are not told
  };

  std::map<std::string, SourceTopic> topics{};
  std::map<std::string, SourceGroup> groups{};
  std::map<std::string, std::int32_t> waiting{};  ///< queues of the topics in which messages wait
  std::map<std::string, std::string>
      denied{};  ///< named topics of which not even the route is told
  bool from_tables = false;
};

/// Only what the patterns select. The offsets are read before the list of retry topics, which so has
/// every retry that they have passed.
/// @param try_tables  false: the source has refused them lately
Result<Catalog> read_catalog(Source& source,
                             const Patterns& topics,
                             const Patterns& groups,
                             bool try_tables);

/// Which selected topics the source has on other broker groups than these; empty if none.
Result<std::string> uncopied_topics(Source& source,
                                    const Patterns& topics,
                                    const std::set<std::string>& copied);

bool is_copyable_group(std::string_view name);

std::string json_of(const ops::Attributes& attributes);

/// Whether messages for this topic are, or will be, copied. It does not wait for a catalog.
bool is_selected(const State& state, std::string_view topic);

}  // namespace tenon::mirror

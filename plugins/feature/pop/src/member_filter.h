// The filters that the members of a consumer group have for one topic. They differ during a rolling
// release.
#pragma once

#include "place.h"
#include "queue_reader.h"

#include "tenon/proto/tag_expression.h"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace tenon::pop {

struct MemberFilter {
  bool is_live(std::int64_t now_ms) const noexcept { return now_ms < until_ms; }
  bool is(std::string_view type, std::string_view text) const noexcept;

  Filter filter{};
  std::optional<proto::TagExpression> tags{};  ///< nothing: only the broker can apply it
  // Not journaled.
  std::uint64_t serial = 0;   ///< never 0; a filter that returns gets a new one
  std::int64_t until_ms = 0;  ///< monotonic; its members count as connected until then
  /// Where the queues ended when it was last live. What it matches below that is kept for it.
  std::map<Source, std::int64_t> ends{};
};
using MemberFilters = std::vector<MemberFilter>;

MemberFilter make_member_filter(std::string_view group,
                                std::string_view type,
                                std::string_view text);

}  // namespace tenon::pop

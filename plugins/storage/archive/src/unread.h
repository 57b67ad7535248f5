// Chooses the few unread messages that are copied so that their segments can go, and finds the copies
// that nobody needs any more.
#pragma once

#include "topics.h"

#include <optional>

namespace tenon::archive {

/// A node declares this capability if it keeps such copies beyond the broker's retention.
inline constexpr std::string_view kUnreadCapability = "archive.unread";

/// Thread: that of tenon_feature.relieve.
class Unread {
 public:
  Unread(const Context& context, const Markers& markers, Topics& topics)
      : context_(context),
        markers_(markers),
        topics_(topics) {}

  /// Hands the topics a new plan. @return whether the writer has something new to do
  bool relieve(const tenon_relief& relief);

 private:
  using Backlogs = std::span<const tenon_backlog>;

  void find_needless(Backlogs backlogs, const TopicMap& now, UnreadPlan& plan) const;
  void choose_copies(Backlogs backlogs, std::uint64_t below, UnreadPlan& plan);
  bool has_room() const;
  bool members_keep_copies();

  const Context& context_;
  const Markers& markers_;
  Topics& topics_;

  std::uint64_t lead_ = 0;
  std::shared_ptr<const TopicMap> seen_{};  ///< at the last call in this time as master
  std::optional<std::int64_t> asked_ms_{};
  tenon_status capable_ = TENON_NOT_READY;
};

}  // namespace tenon::archive

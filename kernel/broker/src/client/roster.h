// Indexes over the members of one consumer group, so that joining and leaving cost the same
// however many there are.
#pragma once

#include "client/wanted.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

struct ClientChannel;

/// Whether one of two members can pass a message that the other wants. Those that pop may have different topics.
bool subscribe_differently(const ClientChannel& a, const ClientChannel& b);

/// From add() to remove(), a member keeps its address, client id, `wanted` and `pops`.
class Roster {
 public:
  void add(const ClientChannel& member);
  void remove(const ClientChannel& member);

  std::vector<const ClientChannel*> with_id(std::string_view client_id) const;
  /// Those that divide the queues among themselves.
  const std::set<const ClientChannel*>& rebalancing() const noexcept { return rebalancing_; }
  /// @return null if no member has that key
  WantedPtr wanted(std::uint64_t key) const;
  /// What those subscribe that divide the queues among themselves, each once.
  std::vector<WantedPtr> wanted_by_rebalancing() const;
  /// Whether subscribe_differently() holds for any two.
  bool mismatch() const noexcept {
    return digests_.size() > 1 && (disputed_topics_ > 0 || !rebalancing_.empty());
  }

  /// What the members together want of a topic.
  struct Choice {
    proto::SubscriptionData newest{};  ///< the one with the highest version; the earlier of equals
    /// Its expression. If that is by tags, it also has those of the other members: clients check
    /// tags again, so each then gets its own.
    std::string expression{};
  };
  /// @return nothing if no member subscribes the topic
  std::optional<Choice> choice(std::string_view topic) const;
  /// What the members subscribe of the topic, each expression once.
  std::vector<std::shared_ptr<const proto::SubscriptionData>> subscriptions_of(
      std::string_view topic) const;
  /// Takes the versions from the heartbeat of a member that was added with these subscriptions.
  void note_versions(const proto::ConsumerData& data);
  /// The topics whose choice() may have changed since the last call.
  std::set<std::string> take_changed() { return std::exchange(changed_, {}); }

 private:
  struct Variant {
    WantedPtr wanted{};
    std::size_t members = 0;
    std::size_t rebalancing = 0;
  };
  /// One expression for one topic.
  struct Interest {
    std::shared_ptr<const proto::SubscriptionData> data{};
    std::int64_t version = 0;  ///< the highest that a member has told
    std::uint64_t turn = 0;    ///< orders those with equal versions
    std::size_t variants = 0;
  };

  /// @return whether a second expression has come, or gone, for its topic
  bool add_interest(const WantedPtr& wanted, const proto::SubscriptionData& one);
  bool remove_interest(const proto::SubscriptionData& one);

  std::set<std::pair<std::string_view, const ClientChannel*>> by_id_{};
  std::set<const ClientChannel*> rebalancing_{};
  std::map<std::uint64_t, Variant> variants_{};     ///< by key
  std::map<std::uint64_t, std::size_t> digests_{};  ///< how many variants have each
  /// By topic and digest of the subscription.
  std::map<std::string, std::map<std::uint64_t, Interest>, std::less<>> interests_{};
  std::size_t disputed_topics_ = 0;  ///< with several expressions
  std::set<std::string> changed_{};
  std::uint64_t turns_ = 0;
};

}  // namespace tenon::broker

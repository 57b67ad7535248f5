#include "client/roster.h"

#include "client/consumers.h"

#include <algorithm>
#include <ranges>

namespace tenon::broker {
namespace {

/// Members that name more tags than this together get all messages.
constexpr std::size_t kJoinedTagsMaxBytes = 4096;

bool is_by_tags(const proto::SubscriptionData& data) noexcept {
  return data.expression_type.empty() || data.expression_type == kTagType;
}

}  // namespace

bool subscribe_differently(const ClientChannel& a, const ClientChannel& b) {
  const auto disputed = [&others = b.wanted->subscriptions](const proto::SubscriptionData& one) {
    const auto other =
        std::ranges::lower_bound(others, one.topic, {}, &proto::SubscriptionData::topic);
    return other != others.end() && other->topic == one.topic &&
           digest_of(*other) != digest_of(one);
  };
  return a.wanted->digest != b.wanted->digest &&
         (!a.pops || !b.pops || std::ranges::any_of(a.wanted->subscriptions, disputed));
}

void Roster::add(const ClientChannel& member) {
  by_id_.emplace(member.client_id, &member);
  if (!member.pops) {
    rebalancing_.insert(&member);
  }
  Variant& variant = variants_[member.wanted->key];
  variant.rebalancing += member.pops ? 0U : 1U;
  if (variant.members++ > 0) {
    return;
  }
  variant.wanted = member.wanted;
  ++digests_[variant.wanted->digest];
  for (const proto::SubscriptionData& one : variant.wanted->subscriptions) {
    disputed_topics_ += add_interest(variant.wanted, one) ? 1U : 0U;
  }
  for (const proto::SubscriptionData& one : variant.wanted->retries) {
    add_interest(variant.wanted, one);
  }
}

void Roster::remove(const ClientChannel& member) {
  by_id_.erase({member.client_id, &member});
  rebalancing_.erase(&member);
  const auto variant = variants_.find(member.wanted->key);
  if (variant == variants_.end()) {
    return;
  }
  variant->second.rebalancing -= member.pops ? 0U : 1U;
  if (--variant->second.members > 0) {
    return;
  }
  const Wanted& wanted = *variant->second.wanted;
  if (--digests_[wanted.digest] == 0) {
    digests_.erase(wanted.digest);
  }
  for (const proto::SubscriptionData& one : wanted.subscriptions) {
    disputed_topics_ -= remove_interest(one) ? 1U : 0U;
  }
  for (const proto::SubscriptionData& one : wanted.retries) {
    remove_interest(one);
  }
  variants_.erase(variant);
}

bool Roster::add_interest(const WantedPtr& wanted, const proto::SubscriptionData& one) {
  auto& of_topic = interests_[one.topic];
  Interest& interest = of_topic[digest_of(one)];
  if (interest.variants++ > 0) {
    return false;
  }
  interest.data = {wanted, &one};
  interest.version = one.sub_version;
  interest.turn = ++turns_;
  changed_.insert(one.topic);
  return of_topic.size() == 2;
}

bool Roster::remove_interest(const proto::SubscriptionData& one) {
  auto& of_topic = interests_[one.topic];
  if (--of_topic[digest_of(one)].variants > 0) {
    return false;
  }
  of_topic.erase(digest_of(one));
  changed_.insert(one.topic);
  const std::size_t left = of_topic.size();
  if (left == 0) {
    interests_.erase(one.topic);
  }
  return left == 1;
}

void Roster::note_versions(const proto::ConsumerData& data) {
  for (const proto::SubscriptionData& one : data.subscriptions) {
    const auto of_topic = interests_.find(one.topic);
    if (of_topic == interests_.end()) {
      continue;  // The keys of two members have collided.
    }
    const auto interest = of_topic->second.find(digest_of(one));
    if (interest != of_topic->second.end() && interest->second.version < one.sub_version) {
      interest->second.version = one.sub_version;
      changed_.insert(one.topic);
    }
  }
}

std::optional<Roster::Choice> Roster::choice(std::string_view topic) const {
  const auto of_topic = interests_.find(topic);
  if (of_topic == interests_.end()) {
    return std::nullopt;
  }
  const auto all = std::views::values(of_topic->second);
  const Interest& newest = *std::ranges::max_element(
      all, {}, [](const Interest& one) { return std::pair(one.version, ~one.turn); });
  Choice chosen{*newest.data, newest.data->sub_string};
  chosen.newest.sub_version = newest.version;
  if (!is_by_tags(chosen.newest) || all.size() == 1) {
    return chosen;
  }
  chosen.expression.clear();
  for (const Interest& one : all) {
    if (!is_by_tags(*one.data)) {
      continue;
    }
    const std::string& text = one.data->sub_string;
    if (names_no_tag(text) || chosen.expression.size() + text.size() > kJoinedTagsMaxBytes) {
      chosen.expression = "*";
      break;
    }
    chosen.expression.append(chosen.expression.empty() ? "" : " || ").append(text);
  }
  return chosen;
}

std::vector<std::shared_ptr<const proto::SubscriptionData>> Roster::subscriptions_of(
    std::string_view topic) const {
  std::vector<std::shared_ptr<const proto::SubscriptionData>> found;
  if (const auto of_topic = interests_.find(topic); of_topic != interests_.end()) {
    for (const auto& [digest, interest] : of_topic->second) {
      found.push_back(interest.data);
    }
  }
  return found;
}

std::vector<const ClientChannel*> Roster::with_id(std::string_view client_id) const {
  std::vector<const ClientChannel*> found;
  for (auto it = by_id_.lower_bound({client_id, nullptr});
       it != by_id_.end() && it->first == client_id;
       ++it) {
    found.push_back(it->second);
  }
  return found;
}

std::vector<WantedPtr> Roster::wanted_by_rebalancing() const {
  std::vector<WantedPtr> found;
  for (const auto& [key, variant] : variants_) {
    if (variant.rebalancing > 0) {
      found.push_back(variant.wanted);
    }
  }
  return found;
}

WantedPtr Roster::wanted(std::uint64_t key) const {
  const auto found = variants_.find(key);
  return found != variants_.end() ? found->second.wanted : nullptr;
}

}  // namespace tenon::broker

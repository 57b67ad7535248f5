#include "client/shares.h"

#include "pull/combined_filters.h"

#include "tenon/proto/base64.h"
#include "tenon/proto/properties.h"
#include "tenon/proto/tag_expression.h"
#include "tenon/proto/topics.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

namespace tenon::broker {
namespace {

/// The type, a blank and the expression. The order of tags makes no difference.
std::string typed_expression(const proto::SubscriptionData& one) {
  if (!one.expression_type.empty() && one.expression_type != kTagType) {
    return one.expression_type + ' ' + one.sub_string;
  }
  const std::vector<std::string_view> tags = proto::split_tags(one.sub_string);
  return fmt::format("{} {}", kTagType, fmt::join(std::set(tags.begin(), tags.end()), "||"));
}

}  // namespace

std::string filter_name(const Wanted& wanted, std::string_view topic) {
  const bool of_retries =
      std::ranges::count(wanted.retries, topic, &proto::SubscriptionData::topic) > 0;
  std::string by_topic;
  for (const proto::SubscriptionData& one : wanted.subscriptions) {
    if (of_retries || one.topic == topic) {
      proto::append_property(by_topic, one.topic, typed_expression(one));
    }
  }
  return proto::base64url(by_topic);
}

PullRead Share::applied_to(PullRead read) const {
  read.offset = from;
  read.filter = filter.get();
  read.whole_batches = false;
  read.end = end;
  read.stop_at = stop_at.get();
  return read;
}

/// An expression that does not compile matches nothing.
FilterPtr Shares::compile(const FilterOffset& one) const {
  const std::string text = proto::from_base64url(one.name).value_or("");
  TextMap<FilterPtr> by_topic;
  for (proto::PropertyIterator it(text); it.next();) {
    const std::size_t blank = it.value().find(' ');
    auto filter =
        filters_.compiled(it.value().substr(0, blank), it.value().substr(blank + 1), group_);
    if (filter.has_value()) {
      by_topic.emplace(it.name(), std::move(filter).value());
    }
  }
  const auto own = by_topic.find(topic_);
  return own != by_topic.end() ? own->second : matching_by_origin(std::move(by_topic));
}

template <class Test>
std::vector<FilterPtr> Shares::others(const FilterOffset& own, const Test& test) const {
  std::vector<FilterPtr> found;
  for (const FilterOffset& other : all_) {
    if (other.name != own.name && test(other)) {
      found.push_back(compile(other));
    }
  }
  return found;
}

std::int64_t Shares::end_of_stretch(const FilterOffset& own, std::int64_t offset) const {
  std::int64_t end = INT64_MAX;
  const auto end_at = [&](std::int64_t bound) {
    end = bound > offset ? std::min(end, bound) : end;
  };
  end_at(own.offset);
  end_at(own.since);
  for (const FilterOffset& other : all_) {
    if (other.name != own.name) {
      end_at(other.offset);
      end_at(other.until);
    }
  }
  return end;
}

Share Shares::of(const FilterOffset& own,
                 std::int64_t offset,
                 const std::function<bool(const FilterOffset&)>& waits_for) const {
  if (offset < own.offset) {  // the application reads again
    return {.from = offset, .end = own.offset, .filter = compile(own)};
  }
  const auto is_owed = [&offset](const FilterOffset& other) { return other.is_owed(offset); };
  while (offset < own.since && others(own, is_owed).empty()) {
    offset = end_of_stretch(own, offset);
  }
  const FilterPtr unconsumed =
      matching_none(others(own, [offset](const auto& other) { return offset < other.offset; }));
  FilterPtr wanted = compile(own);
  // A retry that no filter wants goes to the first member that comes to it.
  if (topic_.starts_with(proto::kRetryPrefix) && unconsumed == nullptr) {
    wanted = matching_any({wanted, matching_none(others(own, is_owed))});
  }
  const FilterPtr set_aside = offset < own.since ? matching_any(others(own, is_owed)) : nullptr;
  Share share{.from = offset,
              .end = end_of_stretch(own, offset),
              .filter = matching_all({wanted, unconsumed, set_aside})};
  if (auto waiting = waits_for ? others(own, waits_for) : std::vector<FilterPtr>();
      !waiting.empty()) {
    share.stop_at =
        matching_all({matching_any(std::move(waiting)), matching_none({wanted}), unconsumed});
  }
  return share;
}

}  // namespace tenon::broker

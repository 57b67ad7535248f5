#include "pull/consumer_filters.h"

#include "tables/groups.h"
#include "tables/limits.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/json.h"
#include "tenon/proto/properties.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

/// An entry that was alive when the file was written may have been so until shortly before this
/// start (ConsumerFilterManager).
constexpr std::int64_t kAliveBeforeLoadMs = 30'000;

/// The expression of a group, with the bit map looked at first.
class ExpressionFilter final : public Filter {
 public:
  ExpressionFilter(GroupFilterPtr filter,
                   std::size_t bitmap_bytes,
                   const std::atomic<std::int64_t>& trusted_after_ms)
      : filter_(std::move(filter)),
        bitmap_bytes_(bitmap_bytes),
        trusted_after_ms_(trusted_after_ms) {}

  void match_index(const tenon_index_entry* in,
                   std::size_t n,
                   std::uint8_t* verdict) const override {
    filter_->compiled->match_index(in, n, verdict);
    for (std::size_t i = 0; i < n; ++i) {
      if (verdict[i] == kUndecided && is_unwanted(in[i])) {
        verdict[i] = kNo;
      }
    }
  }
  void match_properties(const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const override {
    filter_->compiled->match_properties(properties, n, verdict);
  }
  bool match_body(tenon_bytes properties, StoredBody& body) const override {
    return filter_->compiled->match_body(properties, body);
  }

 private:
  /// Trap: a map says something only about messages that were stored after the expression was known
  /// (spec: broker §9.7).
  bool is_unwanted(const tenon_index_entry& entry) const noexcept {
    if ((entry.flags & TENON_EXTENDED) == 0 ||
        entry.store_ms <= std::max(filter_->born_ms, trusted_after_ms_.load()) ||
        entry.bitmap.len != bitmap_bytes_ || filter_->removed->load()) {
      return false;
    }
    return std::any_of(filter_->bits.begin(), filter_->bits.end(), [&](std::uint32_t bit) {
      return (entry.bitmap.ptr[bit / 8] & 1u << bit % 8) == 0;
    });
  }

  GroupFilterPtr filter_;
  std::size_t bitmap_bytes_;
  const std::atomic<std::int64_t>& trusted_after_ms_;
};

class RetryFilter final : public Filter {
 public:
  RetryFilter(const ConsumerFilters& filters, std::string_view group, FilterPtr by_index)
      : filters_(filters),
        group_(group),
        by_index_(std::move(by_index)) {}

  void match_index(const tenon_index_entry* in,
                   std::size_t n,
                   std::uint8_t* verdict) const override {
    std::fill_n(verdict, n, std::uint8_t{kYes});
    if (by_index_ != nullptr) {
      by_index_->match_index(in, n, verdict);
    }
    std::replace(verdict, verdict + n, std::uint8_t{kYes}, std::uint8_t{kUndecided});
  }
  void match_properties(const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const override {
    for (std::size_t i = 0; i < n; ++i) {
      const GroupFilterPtr filter = of_origin(properties[i]);
      verdict[i] = kYes;
      if (filter != nullptr) {
        filter->compiled->match_properties(&properties[i], 1, &verdict[i]);
      }
    }
  }
  bool match_body(tenon_bytes properties, StoredBody& body) const override {
    const GroupFilterPtr filter = of_origin(properties);
    return filter == nullptr || filter->compiled->match_body(properties, body);
  }

 private:
  GroupFilterPtr of_origin(tenon_bytes properties) const {
    const auto topic = proto::find_property(record::text_of(properties), proto::prop::kRetryTopic);
    return topic ? filters_.find(group_, *topic) : nullptr;
  }

  const ConsumerFilters& filters_;
  std::string group_;
  FilterPtr by_index_;
};

/// An estimate, with the compiled form.
std::size_t filter_bytes(const GroupFilter& f) noexcept {
  return 768 + 3 * (f.group.size() + f.topic.size()) + 16 * f.expression.size();
}

bool is_tag(std::string_view type) noexcept {
  return type.empty() || type == kTagType;
}

}  // namespace

FilterPtr retry_filter(const ConsumerFilters& filters, std::string_view group, FilterPtr by_index) {
  return std::make_shared<RetryFilter>(filters, group, std::move(by_index));
}

ConsumerFilters::ConsumerFilters(const BrokerConfig& config,
                                 const Clock& clock,
                                 const Filters& filters,
                                 const Groups* groups)
    : config_(config),
      clock_(clock),
      filters_(filters),
      groups_(groups),
      bloom_(config.bloom_error_pct, config.expected_filter_groups),
      budget_(config.limits.filter_bytes_max),
      file_(config.store_root / "config" / "consumerFilter.json",
            "filterDataByTopic",
            IfEmpty::kWarn,
            clock) {}

FilterPtr ConsumerFilters::matcher(const GroupFilterPtr& filter) const {
  // Bit maps speak only of an expression's own type, since filter.type can change at any time.
  if (filter->compiled_as != filter->type) {
    return filter->compiled;
  }
  return std::make_shared<ExpressionFilter>(filter, bloom_.bytes(), trusted_after_ms_);
}

void ConsumerFilters::remember_tags(std::string_view group, const proto::SubscriptionData& data) {
  constexpr std::size_t kEntriesMax = 32'768;
  constexpr std::size_t kEntryMaxBytes = 512;
  std::string key = data.topic + '@' + std::string(group);
  const std::scoped_lock lock(tags_mutex_);
  last_tags_.erase(key);
  if (is_tag(data.expression_type) && key.size() + data.sub_string.size() <= kEntryMaxBytes) {
    if (last_tags_.size() == kEntriesMax) {
      last_tags_.clear();
    }
    last_tags_.emplace(std::move(key), data.sub_string);
  }
}

std::optional<std::string> ConsumerFilters::last_tags(std::string_view group,
                                                      std::string_view topic) const {
  const std::scoped_lock lock(tags_mutex_);
  const auto found = last_tags_.find(std::string(topic) + '@' + std::string(group));
  return found == last_tags_.end() ? std::nullopt : std::optional(found->second);
}

Result<FilterPtr> ConsumerFilters::subscribe(std::string_view group,
                                             const proto::SubscriptionData& data,
                                             std::string_view as) {
  remember_tags(group, data);
  as = as.empty() ? data.expression_type : as;
  if (is_tag(as)) {
    return filters_.compile(as, data.sub_string);
  }
  const std::scoped_lock lock(mutex_);
  GroupFilterPtr known = find_locked(group, data.topic);
  if (known != nullptr && known->type == data.expression_type && known->compiled_as != as) {
    erase_locked(*std::exchange(known, nullptr));
    publish_locked();
  }
  auto next = std::make_shared<GroupFilter>();
  if (known != nullptr && data.sub_string == known->expression &&
      data.expression_type == known->type) {
    if (data.sub_version == known->client_version && !known->is_dead()) {
      return matcher(known);
    }
    *next = *known;
    next->client_version = data.sub_version;
    next->dead_ms = 0;
  }
  if (next->compiled == nullptr) {
    next->group = group;
    next->topic = data.topic;
    next->expression = data.sub_string;
    Result<FilterPtr> compiled =
        budget_.has_room(filter_bytes(*next))
            ? filters_.compile(as, data.sub_string, group)
            : Result<FilterPtr>(limit_reached(
                  "filter_bytes_max", budget_.max_bytes(), "delete unused consumer groups"));
    if (compiled.has_error()) {
      if (known != nullptr) {
        erase_locked(*known);
        publish_locked();
      }
      return std::move(compiled).error();
    }
    next->charge = budget_.charge(filter_bytes(*next));
    next->type = data.expression_type;
    next->compiled_as = as;
    next->born_ms = clock_.wall_ms();
    next->client_version = data.sub_version;
    next->bits = bloom_.positions(group, data.topic);
    next->compiled = std::move(compiled).value();
    log_info("broker",
             "expression of a group group={} topic={} type={} text={}",
             quote_text(group),
             quote_if_needed(data.topic),
             quote_if_needed(as),
             quote_text(excerpt(data.sub_string, 1024)));
  }
  put_locked(next);
  publish_locked();
  return matcher(next);
}

GroupFilterPtr ConsumerFilters::find_locked(std::string_view group, std::string_view topic) const {
  const auto* of_topic = topics_.find(topic);
  return of_topic == nullptr ? nullptr : of_topic->second->groups.get(group);
}

std::vector<GroupFilterPtr> ConsumerFilters::of_group_locked(std::string_view group) const {
  std::vector<GroupFilterPtr> out;
  if (const auto topics = topics_by_group_.find(group); topics != topics_by_group_.end()) {
    for (const std::string& topic : topics->second) {
      out.push_back(find_locked(group, topic));
    }
  }
  return out;
}

void ConsumerFilters::put_locked(GroupFilterPtr filter) {
  const auto old = topics_.get(filter->topic);
  const auto next = std::make_shared<OfTopic>(old == nullptr ? OfTopic{filter->topic, {}} : *old);
  next->groups.set(filter->group, filter);
  topics_.set(next->topic, next);
  if (topics_by_group_[filter->group].insert(filter->topic).second) {
    ++count_;
  }
}

/// The caller holds the filter.
void ConsumerFilters::erase_locked(const GroupFilter& filter) {
  filter.removed->store(true);
  const auto next = std::make_shared<OfTopic>(*topics_.get(filter.topic));
  next->groups.erase(filter.group);
  if (next->groups.empty()) {
    topics_.erase(filter.topic);
  } else {
    topics_.set(next->topic, next);
  }
  auto& topics = topics_by_group_[filter.group];
  count_ -= topics.erase(filter.topic);
  if (topics.empty()) {
    topics_by_group_.erase(filter.group);
  }
}

void ConsumerFilters::publish_locked() {
  published_.publish(std::make_shared<const Topics>(topics_));
  file_.changed();
}

Result<> ConsumerFilters::remove_topic(std::string_view topic) {
  std::unique_lock lock(mutex_);
  std::vector<GroupFilterPtr> filters;
  if (const auto of_topic = topics_.get(topic)) {
    of_topic->groups.for_each([&](const GroupFilterPtr& filter) { filters.push_back(filter); });
  }
  return remove(filters, std::move(lock));
}

Result<> ConsumerFilters::remove_group(std::string_view group) {
  std::unique_lock lock(mutex_);
  const std::vector<GroupFilterPtr> filters = of_group_locked(group);
  return remove(filters, std::move(lock));
}

Result<> ConsumerFilters::remove(const std::vector<GroupFilterPtr>& filters,
                                 std::unique_lock<std::mutex> lock) {
  for (const GroupFilterPtr& filter : filters) {
    erase_locked(*filter);
    publish_locked();
    std::string record;
    proto::JsonWriter(record)
        .begin_object()
        .member("group", filter->group)
        .member("topic", filter->topic)
        .end_object();
    file_.record(record);
  }
  const std::size_t count = count_;
  lock.unlock();
  return file_.sync(count, [this] { return text(); });
}

void ConsumerFilters::subscribed(std::string_view group, const SubscriptionOf& present) {
  const std::scoped_lock lock(mutex_);
  for (const GroupFilterPtr& filter : of_group_locked(group)) {
    const proto::SubscriptionData* const now = present(filter->topic);
    if (!filter->is_dead() && (now == nullptr || is_tag(now->expression_type))) {
      auto dead = std::make_shared<GroupFilter>(*filter);
      dead->dead_ms = std::max(clock_.wall_ms(), dead->born_ms);
      put_locked(std::move(dead));
      publish_locked();
    }
  }
}

void ConsumerFilters::group_gone(std::string_view group) {
  subscribed(group, [](std::string_view) { return nullptr; });
}

GroupFilterPtr ConsumerFilters::find(std::string_view group, std::string_view topic) const {
  const std::scoped_lock lock(mutex_);
  const GroupFilterPtr found = find_locked(group, topic);
  return found != nullptr && found->compiled_as == type_for(group, found->type) ? found : nullptr;
}

std::string ConsumerFilters::type_for(std::string_view group, std::string_view asked) const {
  const bool may_differ = groups_ != nullptr && asked == kSqlType;
  return filter_type_of(may_differ ? groups_->published().get()->get(group).get() : nullptr, asked);
}

void ConsumerFilters::for_each(const std::function<void(const GroupFilter&)>& visit) const {
  published_.get()->for_each([&](const auto& of_topic) {
    of_topic->groups.for_each([&](const GroupFilterPtr& filter) { visit(*filter); });
  });
}

void ConsumerFilters::fill_bits(const tenon_arrival& arrival,
                                std::uint8_t* bits,
                                std::size_t bytes) noexcept {
  dispatch_view_.refresh();
  const Topics& topics = dispatch_view_.current();
  const auto* groups = topics.find(host::text(arrival.topic));
  if (groups == topics.end() || bytes != bloom_.bytes()) {
    std::fill_n(bits, bytes, std::uint8_t{0xff});
    return;
  }
  std::fill_n(bits, bytes, std::uint8_t{0});
  // Trap: dead ones too: they may come back with their birth time unchanged (spec: broker §9.7).
  groups->second->groups.for_each([&](const GroupFilterPtr& filter) {
    if (filter->compiled_as != filter->type ||
        filter->compiled->may_match_properties(arrival.properties)) {
      for (const std::uint32_t bit : filter->bits) {
        bits[bit / 8] = static_cast<std::uint8_t>(bits[bit / 8] | 1u << bit % 8);
      }
    }
  });
}

Result<> ConsumerFilters::load() {
  TENON_TRY(const auto journal, file_.load([this](std::string_view text) { return read(text); }));
  const std::scoped_lock lock(mutex_);
  for (const std::string& record : journal.records) {
    const auto removed = proto::JsonDocument::parse(record);
    if (removed.has_value() && !journal.foreign) {
      const proto::JsonNode root = removed.value().root();
      if (const auto filter = find_locked(root["group"].string(), root["topic"].string())) {
        erase_locked(*filter);
      }
    }
  }
  published_.publish(std::make_shared<const Topics>(topics_));
  return ok();
}

Result<> ConsumerFilters::read(std::string_view text) {
  TENON_TRY(const auto document, proto::JsonDocument::parse(text));
  if (!document.root().is_object()) {
    return Error{Errc::kCorrupt, "no JSON object"};
  }
  const proto::JsonNode table = document.root()["filterDataByTopic"];
  std::vector<GroupFilterPtr> loaded;
  const std::int64_t alive_until = clock_.wall_ms() - kAliveBeforeLoadMs;
  for (std::size_t t = 0; t < table.size(); ++t) {
    const auto [topic, of_topic] = table.member(t);
    const proto::JsonNode groups = of_topic["groupFilterData"];
    for (std::size_t g = 0; g < groups.size(); ++g) {
      const auto [group, node] = groups.member(g);
      auto filter = std::make_shared<GroupFilter>();
      filter->group = group;
      filter->topic = topic;
      filter->expression = node["expression"].string();
      filter->type = node["expressionType"].string();
      filter->born_ms = node["bornTime"].integer().value_or(0);
      filter->dead_ms = node["deadTime"].integer().value_or(0);
      filter->client_version = node["clientVersion"].integer().value_or(0);
      filter->bits = bloom_.positions(group, topic);
      const proto::JsonNode bloom = node["bloomFilterData"];
      if (bloom["bitNum"].integer().value_or(0) != bloom_.bit_count() ||
          bloom["bitPos"].size() != bloom_.hash_count()) {
        // Its bits in stored maps mean something else: Java forgets all entries then.
        log_warn("broker",
                 "expressions of groups forgotten: expected_filter_groups or bloom_error_pct "
                 "changed the size of the bit map; consumers send them again");
        return ok();
      }
      filter->compiled_as = type_for(group, filter->type);
      auto compiled = filters_.compile_stored(filter->compiled_as, filter->expression, group);
      if (compiled.has_error() || is_tag(filter->compiled_as)) {
        log_warn("broker",
                 "expression of a group forgotten group={} topic={} reason={}",
                 quote_text(group),
                 quote_if_needed(topic),
                 quote_text(compiled.has_error() ? compiled.error().detail : "only tags"));
        continue;
      }
      filter->compiled = std::move(compiled).value();
      if (!filter->is_dead()) {
        filter->dead_ms = std::max(filter->born_ms, alive_until);
      }
      filter->charge = budget_.charge(filter_bytes(*filter));
      loaded.push_back(std::move(filter));
    }
  }
  const std::scoped_lock lock(mutex_);
  for (GroupFilterPtr& filter : loaded) {
    put_locked(std::move(filter));
  }
  return ok();
}

std::string ConsumerFilters::text() const {
  const auto topics = published_.get();
  std::string out;
  proto::JsonWriter w(out, {.layout = proto::JsonLayout::kJava});
  w.begin_object().key("filterDataByTopic").begin_object();
  topics->for_each([&](const auto& of_topic) {
    const std::string& topic = of_topic->topic;
    w.key(topic).begin_object().key("groupFilterData").begin_object();
    of_topic->groups.for_each([&](const GroupFilterPtr& f) {
      const std::string& group = f->group;
      w.key(group).begin_object().key("bloomFilterData").begin_object();
      w.member("bitNum", bloom_.bit_count()).key("bitPos").begin_array(true);
      for (const std::uint32_t bit : f->bits) {
        w.value(bit);
      }
      w.end_array().end_object();
      w.member("bornTime", f->born_ms).member("clientVersion", f->client_version);
      w.member("consumerGroup", group).member("dead", f->is_dead()).member("deadTime", f->dead_ms);
      w.member("expression", f->expression).member("expressionType", f->type);
      w.member("topic", topic).end_object();
    });
    w.end_object().member("topic", topic).end_object();
  });
  w.end_object().end_object();
  return out;
}

Result<> ConsumerFilters::persist() {
  {
    const std::scoped_lock lock(mutex_);
    const std::int64_t before = clock_.wall_ms() - config_.filter_clean_ms;
    const Topics all = topics_;
    all.for_each([&](const auto& of_topic) {
      of_topic->groups.for_each([&](const GroupFilterPtr& filter) {
        if (filter->is_dead() && filter->dead_ms <= before) {
          erase_locked(*filter);
          publish_locked();
        }
      });
    });
  }
  return file_.save([this] { return text(); });
}

}  // namespace tenon::broker

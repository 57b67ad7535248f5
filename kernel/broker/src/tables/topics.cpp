#include "tables/topics.h"

#include "tables/limits.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"
#include "tenon/proto/java_layout.h"
#include "tenon/proto/topics.h"

#include <algorithm>
#include <array>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::array<std::string_view, 9> kNotSendable{"SCHEDULE_TOPIC_XXXX",
                                                       "rmq_sys_wheel_timer",
                                                       "RMQ_SYS_TRANS_HALF_TOPIC",
                                                       "RMQ_SYS_TRANS_OP_HALF_TOPIC",
                                                       proto::kRocksdbHalfTopic,
                                                       proto::kRocksdbOpTopic,
                                                       "TRANS_CHECK_MAX_TIME_TOPIC",
                                                       "SELF_TEST_TOPIC",
                                                       "OFFSET_MOVED_EVENT"};

/// Topics that sends have created while the disk fails; no further ones are.
constexpr std::size_t kNotDurableMax = 256;

/// A stored topic may claim more.
std::int32_t addressable_queues(const proto::TopicConfig& c) noexcept {
  return std::clamp(std::max(c.read_queue_count, c.write_queue_count), 0, limit::kQueuesPerTopic);
}

proto::TopicConfig as_route(proto::TopicConfig c) {
  c.read_queue_count = std::clamp(c.read_queue_count, 0, limit::kQueuesPerTopic);
  c.write_queue_count = std::clamp(c.write_queue_count, 0, limit::kQueuesPerTopic);
  c.extra.clear();
  return c;
}

/// A count that the topic has already may stay.
Result<> check_queue_counts(const proto::TopicConfig& c, const Topic* old) {
  const auto check = [&](std::string_view what,
                         std::int32_t proto::TopicConfig::* member) -> Result<> {
    const std::int32_t count = c.*member;
    if ((count >= 0 && count <= limit::kQueuesPerTopic) ||
        (old != nullptr && old->config().*member == count)) {
      return ok();
    }
    return Error{Errc::kLimit,
                 fmt::format("{} of topic {} is {}, must be between 0 and {}",
                             what,
                             c.name,
                             count,
                             limit::kQueuesPerTopic)};
  };
  TENON_TRY(check("readQueueNums", &proto::TopicConfig::read_queue_count));
  return check("writeQueueNums", &proto::TopicConfig::write_queue_count);
}

const proto::TopicConfig* settings_of_topic(const TopicPtr& topic) noexcept {
  return topic == nullptr ? nullptr : &topic->config();
}

proto::TopicConfig make(std::string_view name, std::int32_t queues, std::int32_t perm) {
  return {std::string(name), queues, queues, perm};
}

}  // namespace

Topic::Topic(proto::TopicConfig config, std::uint32_t triggers)
    : config_(std::move(config)),
      queue_count_(static_cast<std::uint32_t>(addressable_queues(config_))),
      triggers_(triggers),
      multi_tag_(config_.filter_type == "MULTI_TAG"),
      keeps_batches_(has_batch_queues(config_)),
      packs_batches_(keeps_batches_ && has_batch_compression(config_)),
      handles_(std::make_unique<std::atomic<tenon_queue>[]>(std::max(queue_count_, 1u))) {}

Topics::Topics(const BrokerConfig& config, const Clock& clock)
    : SettingsTable(config,
                    clock,
                    {"topics.json", "topicConfigTable", "topics.mark", proto::decode_topic_table}) {
  system_.insert(proto::kSystemTopics.begin(), proto::kSystemTopics.end());
  system_.insert({config.cluster, config.name, config.cluster + "_REPLY_TOPIC"});
  if (config.trace_topic) {
    system_.insert(config.trace_topic_name);
  }
}

void Topics::reserve(const std::string& name, std::int32_t queue_count) {
  reserved_.emplace_back(name, queue_count);
  if (!is_system(name)) {
    system_.insert(name);
  }
}

void Topics::add_builtin() {
  put_locked(make("SELF_TEST_TOPIC", 1, 6));
  if (config_.auto_create_topic) {
    put_locked(make(kDefaultTopic, config_.default_topic_queue_count, 7));
  }
  put_locked(make("BenchmarkTest", 1024, 6));
  put_locked(make(config_.cluster, 16, config_.cluster_topic ? 7 : 1));
  put_locked(make(config_.name, 1, config_.broker_topic ? 7 : 1));
  put_locked(make(kOffsetMovedTopic, 1, 6));
  put_locked(make(kScheduleTopic, 18, 6));
  for (const auto& [name, queue_count] : reserved_) {
    if (queue_count > 0) {
      put_locked(make(name, queue_count, 6));
    }
  }
  if (config_.trace_topic) {
    put_locked(make(config_.trace_topic_name, 1, 6));
  }
  put_locked(make(config_.cluster + "_REPLY_TOPIC", 1, 6));
}

void Topics::warn_of_excess() const {
  entries_.for_each([this](const TopicPtr& topic) {
    for (const auto& fits : {check_length("the name", topic->name(), limit::kConsumedTopicBytes),
                             check_queue_counts(topic->config(), nullptr)}) {
      if (fits.has_error()) {
        log_warn(
            "broker",
            "a stored topic is beyond a limit; change or delete it file={} topic={} reason=\"{}\"",
            file_.path().string(),
            quote_if_needed(excerpt(topic->name())),
            excerpt(fits.error().detail, 400));
      }
    }
  });
  if (entries_.size() > config_.limits.topics_max || queues_ > config_.limits.queues_max) {
    log_warn("broker",
             "the stored topics are beyond limits.topics_max = {} or limits.queues_max = {}; all "
             "are served, but no more can be created file={} topics={} queues={}",
             config_.limits.topics_max,
             config_.limits.queues_max,
             file_.path().string(),
             entries_.size(),
             queues_);
  }
}

TopicPtr Topics::put_locked(proto::TopicConfig config) {
  const std::uint32_t triggers = attribute_rules_.triggers_of(config);
  auto topic = std::make_shared<const Topic>(std::move(config), triggers);
  const TopicPtr old = entries_.get(topic->name());
  if (changed_) {
    changed_->insert(topic->name());
  }
  if (topic->keeps_batches() && on_batch_topic_) {
    on_batch_topic_(topic->name());
  }
  entries_.set(topic->name(), topic);
  queues_ += std::int64_t{topic->queue_count()} - (old == nullptr ? 0U : old->queue_count());
  return topic;
}

void Topics::watch_batch_topics(std::function<void(std::string_view)> listener) {
  const std::scoped_lock lock(mutex_);
  on_batch_topic_ = std::move(listener);
  entries_.for_each([this](const TopicPtr& topic) {
    if (topic->keeps_batches()) {
      on_batch_topic_(topic->name());
    }
  });
}

TopicPtr Topics::put_own_locked(proto::TopicConfig config, ChangeBy by) {
  if (on_create_ && entries_.find(config.name) == nullptr) {
    on_create_(config.name);
  }
  return change_own_locked(std::move(config), by);
}

Result<> Topics::check_room_locked(std::size_t topics, std::int64_t queues) const {
  const LimitsConfig& limits = config_.limits;
  if (topics > 0 && entries_.size() + topics > limits.topics_max) {
    return limit_reached("topics_max", limits.topics_max, "delete unused topics");
  }
  if (queues > 0 && queues_ + queues > limits.queues_max) {
    return limit_reached("queues_max", limits.queues_max, "use fewer queues");
  }
  return ok();
}

std::optional<proto::TopicConfig> Topics::config_for_send_locked(std::string_view topic,
                                                                 std::string_view default_topic,
                                                                 std::int32_t wanted_queues) const {
  // Trap: a persisted TBW102 and the topics named after cluster and broker can be inherited from
  // whatever the setting is.
  if (const TopicPtr from = config_.auto_create_topic ? entries_.get(default_topic) : nullptr) {
    const proto::TopicConfig& base = from->config();
    if ((base.perm & proto::kPermInherit) != 0) {
      proto::TopicConfig c = make(
          topic,
          std::clamp(std::min(wanted_queues, base.write_queue_count), 0, limit::kQueuesPerTopic),
          base.perm & ~proto::kPermInherit);
      c.filter_type = base.filter_type;
      return c;
    }
  }
  return topic.starts_with(kRetryPrefix) ? std::optional(make(topic, 1, 6)) : std::nullopt;
}

TopicPtr Topics::create_for_send(std::string_view topic,
                                 std::string_view default_topic,
                                 std::int32_t wanted_queues,
                                 std::int32_t sys_flag) {
  TopicPtr created;
  bool fresh = false;
  {
    const std::scoped_lock lock(mutex_);
    created = entries_.get(topic);
    if (created == nullptr) {
      auto config = config_for_send_locked(topic, default_topic, wanted_queues);
      if (!config || not_durable_.size() >= kNotDurableMax ||
          check_room_locked(1, addressable_queues(*config)).has_error()) {
        return nullptr;
      }
      config->sys_flag = sys_flag;
      config->order = order_topics_.contains(topic);
      not_durable_.emplace(topic);
      created = put_own_locked(std::move(*config), ChangeBy::kBroker);
      fresh = true;
      log_info("broker",
               "topic created by a send topic={} queues={} from={}",
               topic,
               created->config().write_queue_count,
               excerpt(default_topic));
    }
  }
  // Also when another thread created it a moment ago: its file may not be written yet, and no send
  // may be acknowledged before.
  if (auto written = persist(); written.has_error()) {
    log_error("broker",
              "topics not written, so sends to new ones are rejected reason=\"{}\"",
              written.error().detail);
    created = nullptr;
  }
  if (fresh) {
    on_change_();
  }
  return created;
}

TopicPtr Topics::add_if_absent(proto::TopicConfig config, Publish publish) {
  TopicPtr result;
  {
    const std::scoped_lock lock(mutex_);
    if (TopicPtr known = entries_.get(config.name)) {
      return known;
    }
    if (check_queue_counts(config, nullptr).has_error() ||
        check_room_locked(0, addressable_queues(config)).has_error()) {
      config.read_queue_count = 1;
      config.write_queue_count = 1;
    }
    if (publish == Publish::kOnceDurable) {
      not_durable_.insert(config.name);
    }
    result = put_own_locked(std::move(config), ChangeBy::kBroker);
  }
  log_info("broker",
           "topic created topic={} queues={}",
           quote_if_needed(excerpt(result->name(), limit::kConsumedTopicBytes)),
           result->config().write_queue_count);
  on_change_();
  return result;
}

Result<std::set<std::string>> Topics::ask_guards(const std::vector<Update>& updates) const {
  std::set<std::string> asked;
  for (const auto& [config, attributes] : updates) {
    const TopicPtr old = find(config.name);
    TENON_TRY(attribute_rules_.ask_guards(settings_of_topic(old), attributes, asked));
  }
  return asked;
}

Result<std::unique_lock<std::mutex>> Topics::prepare(std::vector<Update>& updates) {
  std::unique_lock lock(mutex_);
  std::size_t topics = 0;
  std::int64_t queues = 0;
  for (auto& [config, attributes] : updates) {
    const TopicPtr old = entries_.get(config.name);
    TENON_TRY(check_queue_counts(config, old.get()));
    if (old != nullptr) {
      // Trap: a 5.x broker that gets the folder back needs its attributes, queue.type above all.
      config.extra.insert(old->config().extra.begin(), old->config().extra.end());
    }
    std::erase_if(config.extra, [](const auto& member) { return member.second == "null"; });
    if (attribute_rules_.names_guarded(attributes)) {
      config.extra.erase(kUnconfirmed);
    }
    TENON_TRY(attribute_rules_.apply(settings_of_topic(old), attributes, config));
    topics += old == nullptr ? 1U : 0U;
    queues += std::max(
        0, addressable_queues(config) - (old == nullptr ? 0 : addressable_queues(old->config())));
  }
  TENON_TRY(check_room_locked(topics, queues));
  return lock;
}

Result<> Topics::check(std::vector<Update> updates) {
  TENON_TRY(ask_guards(updates));
  TENON_TRY(prepare(updates));
  return ok();
}

Result<> Topics::update(std::vector<Update> updates) {
  TENON_TRY(const auto needs, ask_guards(updates));
  const auto announced = on_needs_ && !needs.empty() ? on_needs_(needs) : nullptr;
  {
    TENON_TRY(const auto lock, prepare(updates));
    for (Update& one : updates) {
      log_info("broker",
               "topic set topic={} read_queues={} write_queues={} perm={}",
               one.config.name,
               one.config.read_queue_count,
               one.config.write_queue_count,
               one.config.perm);
      put_own_locked(std::move(one.config), ChangeBy::kAdministrator);
    }
  }
  auto written = persist();
  on_change_();
  return written;
}

TopicPtr Topics::set_read_queues(const Topic& old, std::int32_t count) {
  TopicPtr changed;
  {
    const std::scoped_lock lock(mutex_);
    if (entries_.get(old.name()).get() != &old) {
      return nullptr;
    }
    proto::TopicConfig config = old.config();
    config.read_queue_count = count;
    changed = put_own_locked(std::move(config), ChangeBy::kBroker);
  }
  on_change_();
  return changed;
}

void Topics::erase_locked(std::string_view name) {
  if (const TopicPtr old = entries_.get(name)) {
    queues_ -= old->queue_count();
    entries_.erase(name);
  }
  if (changed_) {
    changed_->erase(std::string(name));
  }
}

void Topics::clear_locked() {
  entries_ = {};
  queues_ = 0;
  changed_.reset();
}

void Topics::log_removal(std::string_view name) const {
  log_info("broker",
           "topic deleted topic={}",
           quote_if_needed(excerpt(name, limit::kConsumedTopicBytes)));
}

void Topics::permission_changed() {
  {
    const std::scoped_lock lock(mutex_);
    changed_.reset();
    commit_locked('+', nullptr);
  }
  on_change_();
}

void Topics::set_order_topics(const proto::KvTable& table) {
  const std::scoped_lock lock(mutex_);
  const auto set = [this](const std::string& name, bool order) {
    if (const TopicPtr topic = entries_.get(name);
        topic != nullptr && topic->config().order != order) {
      proto::TopicConfig config = topic->config();
      config.order = order;
      change_locked(std::move(config));
    }
  };
  for (const std::string& name : std::exchange(order_topics_, {})) {
    if (!table.contains(name)) {
      set(name, false);
    }
  }
  for (const auto& [name, queues] : table) {
    order_topics_.insert(name);
    set(name, true);
  }
}

std::vector<std::string> Topics::reserved() const {
  std::vector<std::string> names(reserved_.size());
  std::ranges::transform(reserved_, names.begin(), [](const auto& own) { return own.first; });
  return names;
}

bool Topics::is_system(std::string_view name) const {
  return proto::is_system_topic(name) || system_.find(std::string(name)) != system_.end();
}

bool Topics::not_sendable(std::string_view name) const noexcept {
  return std::find(kNotSendable.begin(), kNotSendable.end(), name) != kNotSendable.end() ||
         std::ranges::any_of(reserved_, [name](const auto& own) { return own.first == name; });
}

proto::TopicTable Topics::routes() const {
  proto::TopicTable t = table();
  t.extra.clear();
  for (auto& [name, config] : t.topics) {
    config = as_route(std::move(config));
  }
  return t;
}

std::optional<proto::TopicTable> Topics::take_changed() {
  const std::scoped_lock lock(mutex_);
  const auto names = std::exchange(changed_, std::set<std::string>{});
  if (!names) {
    return std::nullopt;
  }
  proto::TopicTable t{.version = version_};
  for (const std::string& name : *names) {
    if (const TopicPtr topic = entries_.get(name)) {
      t.topics.emplace(name, as_route(topic->config()));
    }
  }
  return t;
}

}  // namespace tenon::broker

#include "stats/stats_items.h"

#include "tenon/base/check.h"
#include "tenon/proto/offset_key.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::broker {
namespace {

struct Rule {
  std::int64_t period_ms = 0;
  std::size_t kept = 0;
};
constexpr std::array<Rule, 3> kRules{Rule{10'000, 7}, Rule{600'000, 7}, Rule{3'600'000, 25}};

constexpr std::string_view kSchedule = "SCHEDULE_TOPIC_XXXX";

std::string joined(std::string_view name, std::string_view key) {
  return fmt::format("{} {}", name, key);
}

struct StatsOwners {
  std::string_view topic{};
  std::string_view group{};
};
/// Of "name key". Both are empty for the items of the whole broker and of the delay queues.
StatsOwners owners_of(std::string_view full) {
  const std::string_view name = full.substr(0, full.find(' '));
  std::string_view key = full.substr(name.size() + 1);
  if (name.starts_with("TOPIC_")) {
    return {key, {}};
  }
  if (name == stat::kGroupGetLatency) {
    key.remove_prefix(key.find('@') + 1);
  }
  const auto [topic, group] = proto::split_offset_key(key);
  if (group.empty() || key.starts_with(kSchedule)) {
    return {};
  }
  return {topic, group};
}

}  // namespace

StatsItem& StatsItems::item(std::string_view name, std::string_view key) {
  std::string full = joined(name, key);
  const std::scoped_lock lock(mutex_);
  if (const auto known = items_.find(full); known != items_.end()) {
    return *known->second;
  }
  // There is a latency for each queue. They end early, so that they cannot crowd out the rates.
  if (const bool latency = name == stat::kGroupGetLatency;
      by_group_.size() >= (latency ? max_ / 4 : max_) && !owners_of(full).group.empty()) {
    (latency ? lacks_latencies_ : incomplete_) = true;
    return overflow_;
  }
  if (removed_.empty()) {
    removed_.push_back(std::make_unique<StatsItem>());
  }
  auto owned = std::move(removed_.back());
  removed_.pop_back();
  StatsItem& made = *owned;
  made.set(0, 0);
  made.name_ = std::move(full);
  made.slot_ = all_.size();
  items_.emplace(made.name_, std::move(owned));
  all_.push_back(&made);
  const StatsOwners owners = owners_of(made.name_);
  by_topic_.emplace(owners.topic, &made);
  if (!owners.group.empty()) {
    by_group_.emplace(owners.group, &made);
  }
  return made;
}

void StatsItems::remove(const Index& index, std::string_view owner) {
  const std::scoped_lock lock(samples_mutex_, mutex_);
  auto it = index.lower_bound({owner, nullptr});
  while (!owner.empty() && it != index.end() && it->first == owner) {
    StatsItem* const gone = (it++)->second;
    TENON_CHECK(all_.at(gone->slot_) == gone, "an item knows its slot");
    const StatsOwners owners = owners_of(gone->name_);
    generation_.fetch_add(1, std::memory_order_release);
    gone->samples_ = {};
    by_topic_.erase({owners.topic, gone});
    by_group_.erase({owners.group, gone});
    all_[gone->slot_] = all_.back();
    all_.back()->slot_ = gone->slot_;
    all_.pop_back();
    removed_.push_back(std::move(items_.extract(gone->name_).mapped()));
  }
  incomplete_ = incomplete_ && by_group_.size() >= max_;
}

void StatsItems::remove_topic(std::string_view topic) {
  remove(by_topic_, topic);
}

void StatsItems::remove_group(std::string_view group) {
  remove(by_group_, group);
}

std::vector<StatsItem*> StatsItems::all() const {
  const std::scoped_lock lock(mutex_);
  return all_;
}

const StatsItem* StatsItems::find(std::string_view name, std::string_view key) const {
  const std::scoped_lock lock(mutex_);
  const auto it = items_.find(joined(name, key));
  return it == items_.end() ? nullptr : it->second.get();
}

std::optional<StatsItems::Data> StatsItems::data(std::string_view name,
                                                 std::string_view key) const {
  const std::scoped_lock lock(samples_mutex_);
  if (const StatsItem* found = find(name, key)) {
    return Data{window_of(*found, kMinute), window_of(*found, kHour), window_of(*found, kDay)};
  }
  // A pull from memory takes 0 ms, and leaves no item for its queue.
  const bool never_waited = name == stat::kGroupGetLatency && !lacks_latencies_ &&
                            find(stat::kGroupGetNums, key.substr(key.find('@') + 1)) != nullptr;
  return never_waited ? std::optional(Data{}) : std::nullopt;
}

std::vector<std::pair<std::string, std::uint64_t>> StatsItems::totals(std::string_view name) const {
  const std::string prefix = joined(name, {});
  std::vector<std::pair<std::string, std::uint64_t>> out;
  const std::scoped_lock lock(samples_mutex_);
  for (const StatsItem* one : all()) {
    if (one->name_.starts_with(prefix)) {
      out.emplace_back(one->name_.substr(prefix.size()), one->value_.load());
    }
  }
  return out;
}

void StatsItems::take(StatsItem& item, std::size_t window) const {
  auto& samples = item.samples_[window];
  const StatsItem::Sample now{sampled_ms_[window].back(), item.value_, item.times_};
  if (samples.empty()) {
    // What was counted before the first sample counts too.
    samples.push_back({now.at_ms - kRules[window].period_ms, 0, 0});
  }
  while (samples.size() > 1 && samples[1].at_ms <= sampled_ms_[window].front()) {
    samples.erase(samples.begin());
  }
  if (now.value != samples.back().value || now.times != samples.back().times) {
    samples.reserve(samples.size() + 1);  // doubling would waste a fifth of the memory
    samples.push_back(now);
  }
}

void StatsItems::sample(std::int64_t now_ms) {
  const std::scoped_lock lock(samples_mutex_);
  for (const std::size_t window : {kMinute, kHour, kDay}) {
    std::vector<std::int64_t>& times = sampled_ms_[window];
    if (times.empty()) {
      times.assign(kRules[window].kept, now_ms - kRules[window].period_ms);
    }
    if (window == kMinute || now_ms - times.back() >= kRules[window].period_ms) {
      times.erase(times.begin());
      times.push_back(now_ms);
      for (StatsItem* one : all()) {
        take(*one, window);
      }
    }
  }
}

StatsItems::Window StatsItems::window_of(const StatsItem& item, std::size_t window) const {
  Window w;
  if (item.samples_[window].empty()) {
    return w;
  }
  const auto& first = item.samples_[window].front();
  const auto& last = item.samples_[window].back();
  w.sum = last.value - first.value;
  const std::uint64_t times = last.times - first.times;
  const std::int64_t begin_ms = std::max(first.at_ms, sampled_ms_[window].front());
  if (const std::int64_t ms = sampled_ms_[window].back() - begin_ms; ms > 0) {
    w.tps = static_cast<double>(w.sum) * 1000.0 / static_cast<double>(ms);
  }
  if (times > 0) {
    w.average = static_cast<double>(w.sum) / static_cast<double>(times);
  }
  return w;
}

void StatsView::refresh() {
  const std::uint64_t now = items_.generation();
  if (now != generation_ || gets_.size() > items_.max() / 4) {
    generation_ = now;
    puts_ = TextMap<Traffic>();
    gets_ = TextMap<Traffic>();
  }
}

void StatsView::put(std::string_view topic, std::uint64_t messages, std::uint64_t bytes) {
  refresh();
  auto it = puts_.find(topic);
  if (it == puts_.end()) {
    const Traffic made{&items_.item(stat::kTopicPutNums, topic),
                       &items_.item(stat::kTopicPutSize, topic)};
    it = puts_.emplace(topic, made).first;
  }
  it->second.nums->add(messages, 1);
  it->second.size->add(bytes, 1);
}

void StatsView::got(const Got& g) {
  refresh();
  key_.assign(g.topic).append(1, '@').append(g.group);
  auto it = gets_.find(key_);
  if (it == gets_.end()) {
    const Traffic made{&items_.item(stat::kGroupGetNums, key_),
                       &items_.item(stat::kGroupGetSize, key_)};
    it = gets_.emplace(key_, made).first;
  }
  it->second.nums->add(g.messages, 1);
  it->second.size->add(g.bytes, 1);
  if (g.from_disk) {
    items_.item(stat::kGroupDiskNums, key_).add(g.messages, 1);
    items_.item(stat::kGroupDiskSize, key_).add(g.bytes, 1);
  }
  // A queue gets its item with the first pull that takes time. From then on every pull counts.
  key_.append(1, '\n').append(fmt::format_int(g.queue_id).c_str());
  it = gets_.find(key_);
  if (it == gets_.end() && g.took_ms > 0) {
    const std::string queue = fmt::format("{}@{}@{}", g.queue_id, g.topic, g.group);
    it = gets_.emplace(key_, Traffic{&items_.item(stat::kGroupGetLatency, queue), nullptr}).first;
  }
  if (it != gets_.end()) {
    it->second.nums->add(g.took_ms, 1);
  }
}

void StatsView::delayed(std::int32_t queue_id, std::uint64_t bytes) {
  const auto [it, made] = delayed_.try_emplace(queue_id);
  if (made) {
    key_ = fmt::format("{}@{}", kSchedule, queue_id);
    it->second = {&items_.item(stat::kQueuePutNums, key_), &items_.item(stat::kQueuePutSize, key_)};
  }
  it->second.nums->add(1);
  it->second.size->add(bytes);
}

}  // namespace tenon::broker

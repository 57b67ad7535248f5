#include "ledger.h"

#include "tenon/base/check.h"

#include <algorithm>
#include <utility>

namespace tenon::pop {

Subscription* Ledger::find(std::string_view group, std::string_view topic) {
  auto* const topics = find_in(subscriptions_, group);
  return topics != nullptr ? find_in(*topics, topic) : nullptr;
}

Window* Ledger::find(const Place& place) {
  Subscription* const windows = find(place.group, place.topic);
  if (windows == nullptr) {
    return nullptr;
  }
  const auto found = windows->find(place.source);
  return found != windows->end() ? found->second : nullptr;
}

Window* Ledger::find(std::uint64_t id) {
  const auto found = windows_.find(id);
  return found != windows_.end() ? &found->second : nullptr;
}

std::vector<std::string> Ledger::groups_of(std::string_view topic) const {
  std::vector<std::string> groups;
  for (const auto& [group, topics] : subscriptions_) {
    if (topics.contains(topic)) {
      groups.push_back(group);
    }
  }
  return groups;
}

Window& Ledger::open(Place place, std::int64_t next, std::int64_t highest, std::uint64_t id) {
  if (Window* const earlier = find(place)) {
    highest = std::max(highest, earlier->highest());
    retire(*earlier);
  }
  if (Window* const other = find(id)) {
    retire(*other);
  }
  if (id == 0) {
    id = ++shared_->last_id;
  } else {  // only a replay names one, and it has the only ledger
    shared_->last_id = std::max(shared_->last_id.load(), id);
  }
  Window& window = windows_.try_emplace(id, id, std::move(place), next, highest).first->second;
  const Place& at = window.place();
  try {
    if (at.source.kind == Kind::kLite) {
      lite_windows_.emplace(id, &window);
    }
    entry_of(entry_of(subscriptions_, at.group), at.topic)[at.source] = &window;
  } catch (...) {
    lite_windows_.erase(id);
    windows_.erase(id);
    throw;
  }
  ++shared_->windows;
  raise_pop_floor();
  journal_.open(window);
  note_moved(window);
  return window;
}

void Ledger::hold(Window& window, std::int64_t offset, const Delivery& delivery) {
  const std::size_t before = window.unsettled().size();
  window.hold(offset, delivery);
  TENON_CHECK(offset < window.next(), "offset {} is held beyond its window", offset);
  set_unsettled(unsettled_ + window.unsettled().size() - before);
  highest_pop_ms_ = std::max(highest_pop_ms_, delivery.pop_ms);
  journal_.hold(window.id(), offset, delivery);
  note_moved(window);
}

void Ledger::release(Window& window, std::int64_t offset, std::int64_t now_ms, bool attempted) {
  const Delivery* const held = window.find(offset);
  TENON_CHECK(held != nullptr, "offset {} is released, but not held", offset);
  Delivery delivery = *held;
  delivery.detach(0, now_ms);
  delivery.attempts -= attempted || delivery.attempts == 0 ? 0 : 1;
  hold(window, offset, delivery);
}

void Ledger::set_aside(Window& window, std::int64_t offset, std::uint64_t filter) {
  const Delivery* const known = window.find(offset);
  Delivery delivery = known != nullptr ? *known : Delivery{};
  delivery.detach(kAsideAttempt, 0);
  delivery.filter = filter;
  hold(window, offset, delivery);  // visible, unless there is memory for what follows
  window.aside_[filter].insert(offset);
  delivery.due_ms = kAsideMs;
  window.hold(offset, delivery);
}

void Ledger::leave(Window& window, std::int64_t offset, std::uint32_t attempts) {
  window.unwanted_[offset] = attempts;
  window.advance(offset + 1);
  journal_.hold(window.id(), offset, {.attempt_id = kUnwantedAttempt, .attempts = attempts});
  note_moved(window);
  if (window.settle(offset)) {
    set_unsettled(unsettled_ - 1);
    settle_early(window);
  }
}

void Ledger::settle(Window& window, std::int64_t offset) {
  if (window.unwanted_.erase(offset) > 0) {
    journal_.settle(window.id(), offset);
  } else if (window.find(offset) != nullptr) {
    settle_one(window, offset);
    settle_early(window);
  }
}

void Ledger::settle_one(Window& window, std::int64_t offset) {
  window.settle(offset);
  TENON_CHECK(unsettled_ > window.unsettled().size(),
              "the ledger counts less than one window holds");
  set_unsettled(unsettled_ - 1);
  journal_.settle(window.id(), offset);
  note_moved(window);
}

void Ledger::settle_early(Window& window) {
  const auto& unsettled = window.unsettled();
  while (!unsettled.empty() && unsettled.begin()->second.attempt_id == kEarlyAttempt) {
    settle_one(window, unsettled.begin()->first);
  }
}

void Ledger::advance(Window& window, std::int64_t next) {
  if (next > window.next()) {
    window.advance(next);
    journal_.advance(window.id(), next);
    note_moved(window);
  }
}

void Ledger::retire(Window& window) {
  const std::uint64_t id = window.id();
  const Place& place = window.place();
  TENON_CHECK(find(place) == &window, "window {} is not in its subscription", id);
  const auto topics = subscriptions_.find(place.group);
  const auto windows = topics->second.find(place.topic);
  windows->second.erase(place.source);
  if (windows->second.empty()) {
    topics->second.erase(windows);
    if (auto* const of_group = find_in(filters_, place.group)) {
      of_group->erase(place.topic);
    }
  }
  if (topics->second.empty()) {
    subscriptions_.erase(topics);
    filters_.erase(place.group);
  }
  set_unsettled(unsettled_ - window.unsettled().size());
  --shared_->windows;
  lite_windows_.erase(id);
  windows_.erase(id);
  journal_.retire(id);
}

void Ledger::raise_pop_floor(std::int64_t used_ms) noexcept {
  highest_pop_ms_ = std::max(highest_pop_ms_, used_ms);
  pop_floor_ms_ = highest_pop_ms_ + 1;
}

MemberFilter* Ledger::find_filter(std::string_view topic, const Filter& filter) {
  auto* const topics = find_in(filters_, filter.group);
  MemberFilters* const all = topics != nullptr ? find_in(*topics, topic) : nullptr;
  for (std::size_t i = 0; all != nullptr && i < all->size(); ++i) {
    if ((*all)[i].is(filter.type, filter.text)) {
      return &(*all)[i];
    }
  }
  return nullptr;
}

Lease* Ledger::find_lease(std::string_view group, std::string_view owner) {
  auto* const owners = find_in(leases_, group);
  return owners != nullptr ? find_in(*owners, owner) : nullptr;
}

Lease& Ledger::lease(std::string_view group, std::string_view owner, std::int64_t until_ms) {
  Lease& lease = entry_of(entry_of(leases_, group), owner);
  lease.owner = owner;
  lease.until_ms = std::max(lease.until_ms, until_ms);
  return lease;
}

std::vector<const Window*> Ledger::end_leases(std::int64_t now_ms) {
  const auto over = [now_ms](const auto& entry) { return entry.second.until_ms <= now_ms; };
  std::vector<const Window*> released;
  const auto release_all = [&](Window& window) {
    for (const auto& [offset, delivery] : window.unsettled()) {
      if (delivery.lease != nullptr && delivery.lease->until_ms <= now_ms) {
        release(window, offset, now_ms, true);
        if (released.empty() || released.back() != &window) {
          released.push_back(&window);
        }
      }
    }
  };
  for (auto& [group, owners] : leases_) {
    auto* const topics = find_in(subscriptions_, group);
    if (topics != nullptr && std::ranges::any_of(owners, over)) {
      for (auto& [topic, windows] : *topics) {
        for (auto& [source, window] : windows) {
          release_all(*window);
        }
      }
    }
    std::erase_if(owners, over);
  }
  std::erase_if(leases_, [](const auto& entry) { return entry.second.empty(); });
  return released;
}

std::vector<std::unique_ptr<Ledger>> Ledger::split(std::size_t count) && {
  TENON_CHECK(journal_.empty(), "a ledger is split with events that the journal lacks");
  std::vector<std::unique_ptr<Ledger>> parts(count);
  for (auto& part : parts) {
    part = std::make_unique<Ledger>();
    part->shared_ = shared_;
    part->raise_pop_floor(highest_pop_ms_);
  }
  // Nodes keep their addresses, to which subscriptions and deliveries point.
  while (!windows_.empty()) {
    auto node = windows_.extract(windows_.begin());
    const Window& window = node.mapped();
    Ledger& part = *parts[shard_of(window.place().group, count)];
    part.unsettled_ += window.unsettled().size();
    if (window.moved_) {
      part.moved_.push_back(window.id());
    }
    part.lite_windows_.insert(lite_windows_.extract(window.id()));
    part.windows_.insert(std::move(node));
  }
  const auto move_groups = [&](auto Ledger::* by_group) {
    for (auto& own = this->*by_group; !own.empty();) {
      Ledger& part = *parts[shard_of(own.begin()->first, count)];
      (part.*by_group).insert(own.extract(own.begin()));
    }
  };
  move_groups(&Ledger::subscriptions_);
  move_groups(&Ledger::leases_);
  move_groups(&Ledger::filters_);
  return parts;
}

void Ledger::rewrite(std::span<Ledger* const> others) {
  std::int64_t highest_pop_ms = highest_pop_ms_;
  for (Ledger* const other : others) {
    other->journal_.take();
    highest_pop_ms = std::max(highest_pop_ms, other->highest_pop_ms_);
  }
  journal_.take();
  journal_.begin(highest_pop_ms);
  write_windows(journal_);
  for (const Ledger* const other : others) {
    other->write_windows(journal_);
  }
  journal_.end();
}

void Ledger::write_windows(JournalWriter& out) const {
  std::size_t held = 0;
  for (const auto& [id, window] : windows_) {
    out.open(window);
    held += window.unsettled().size();
    for (const auto& [offset, delivery] : window.unsettled()) {
      TENON_CHECK(delivery.pop_ms <= highest_pop_ms_, "a pop time could be used twice");
      out.hold(id, offset, delivery);
    }
    for (const auto& [offset, attempts] : window.unwanted()) {
      out.hold(id, offset, {.attempt_id = kUnwantedAttempt, .attempts = attempts});
    }
  }
  for (const auto& [group, topics] : filters_) {
    for (const auto& [topic, all] : topics) {
      out.filters(subscriptions_.at(group).at(topic).begin()->second->id(), all);
    }
  }
  TENON_CHECK(
      held == unsettled_, "windows hold {} messages, the ledger counts {}", held, unsettled_);
}

void Ledger::set_unsettled(std::size_t count) noexcept {
  shared_->unsettled += count - std::exchange(unsettled_, count);
}

void Ledger::note_moved(Window& window) {
  if (!window.moved_) {
    moved_.push_back(window.id());
    window.moved_ = true;
  }
}

std::vector<Window*> Ledger::take_moved() {
  std::vector<Window*> windows;
  windows.reserve(moved_.size());
  for (const std::uint64_t id : moved_) {
    if (Window* const window = find(id)) {
      window->moved_ = false;
      windows.push_back(window);
    }
  }
  moved_.clear();
  return windows;
}

bool Replay::apply(std::string_view record, std::uint64_t phys) {
  auto events = decode_journal_record(record);
  if (!events) {
    note_gap();
    return false;
  }
  for (Event& event : *events) {
    if (event.type == EventType::kBegin) {
      rewritten_ = std::make_unique<Ledger>();
      rewritten_->raise_pop_floor(event.highest);
    } else if (rewritten_ != nullptr && event.type == EventType::kEnd) {
      live_ = std::move(rewritten_);
    } else if (Ledger* const ledger = rewritten_ != nullptr ? rewritten_.get() : live_.get()) {
      change(*ledger, event, phys);
      ledger->journal().take();
    }
  }
  return true;
}

void Replay::change(Ledger& ledger, Event& event, std::uint64_t phys) const {
  if (event.type == EventType::kOpen) {
    ledger.open(std::move(event.place), event.offset, event.highest, event.window).replayed_from =
        phys;
    return;
  }
  Window* const window = ledger.find(event.window);
  if (window == nullptr) {
    return;
  }
  if (event.type == EventType::kHold && event.count == 0) {
    add_filter(ledger, window->place(), event);
  } else if (event.type == EventType::kHold) {
    hold(ledger, *window, event);
  } else if (event.type == EventType::kAdvance) {
    ledger.advance(*window, event.offset);
  } else if (event.type == EventType::kSettle) {
    ledger.settle(*window, event.offset);
  } else if (event.type == EventType::kRetire) {
    ledger.retire(*window);
  }
}

void Replay::hold(Ledger& ledger, Window& window, Event& event) const {
  Delivery& d = event.delivery;
  d.due_ms =
      now_ms_ + std::clamp<std::int64_t>(d.pop_ms + d.invisible_ms - wall_ms_, 0, d.invisible_ms);
  if (!event.owner.empty()) {
    d.lease = &ledger.lease(window.place().group, event.owner, lease_until_ms_);
  }
  for (std::int64_t i = 0; i < event.count; ++i) {
    if (d.attempt_id == kUnwantedAttempt) {
      ledger.leave(window, event.offset + i, d.attempts);
    } else {
      ledger.hold(window, event.offset + i, d);
    }
  }
}

/// Its members get as long to return as the owners of leases.
void Replay::add_filter(Ledger& ledger, const Place& place, const Event& event) const {
  MemberFilters& all = ledger.filters(place.group, place.topic);
  if (event.offset == 0) {
    all.clear();
  }
  const std::string_view type = event.owner.substr(0, event.owner.find('\n'));
  const std::string_view text = event.owner.substr(std::min(type.size() + 1, event.owner.size()));
  MemberFilter& added = all.emplace_back(make_member_filter(place.group, type, text));
  added.serial = ledger.new_serial();
  added.until_ms = lease_until_ms_;
}

void Replay::note_gap() noexcept {
  live_.reset();
  rewritten_.reset();
}

std::unique_ptr<Ledger> Replay::finish() {
  auto ledger = live_ != nullptr ? std::move(live_) : std::make_unique<Ledger>();
  ledger->raise_pop_floor();
  return ledger;
}

}  // namespace tenon::pop

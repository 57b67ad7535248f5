#include "sorter.h"

#include "tenon/feature/own_retention.h"
#include "tenon/proto/offset_key.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <string>
#include <vector>

namespace tenon::pop {
namespace {

/// A client may make up a new expression for each pop.
constexpr std::size_t kMemberFiltersMax = 32;

bool has_tag(const proto::TagExpression& tags, const Stored& record) {
  if (tags.matches_all()) {
    return true;
  }
  const auto tag = proto::find_property(record.message.properties, proto::prop::kTags);
  return tag && std::ranges::find(tags.tags(), *tag) != tags.tags().end();
}

bool takes_all(const MemberFilter& filter) noexcept {
  return filter.tags && filter.tags->matches_all();
}

std::int64_t end_for(const MemberFilter& filter, const Window& window) {
  const auto found = filter.ends.find(window.place().source);
  return found != filter.ends.end() ? found->second : 0;
}

/// Whether a window has yet to pass messages that were stored while the filter was live.
bool has_claim(const MemberFilter& filter, const Subscription& windows) {
  return std::ranges::any_of(filter.ends, [&windows](const auto& end) {
    const auto window = windows.find(end.first);
    return window != windows.end() && window->second->next() < end.second;
  });
}

}  // namespace

Sorter::Sorter(Core& core, const Receive& request)
    : core_(core),
      count_max_(request.count_max) {
  if (request.lite_client.empty() && core.ledger->find(request.group, request.topic) != nullptr) {
    refresh(request);
  }
}

void Sorter::refresh(const Receive& request) {
  Ledger& ledger = *core_.ledger;
  MemberFilters& filters = ledger.filters(request.group, request.topic);
  bool changed = false;
  const auto note = [&](std::string_view type, std::string_view text) -> const MemberFilter& {
    auto known = std::ranges::find_if(filters, [&](const auto& one) { return one.is(type, text); });
    if (known == filters.end()) {
      known = filters.insert(known, make_member_filter(request.group, type, text));
      changed = true;
    }
    known->serial = known->is_live(core_.now_ms) ? known->serial : ledger.new_serial();
    known->until_ms = std::max(known->until_ms, core_.now_ms + core_.options.lease_ms);
    return *known;
  };
  const MemberFilter& own = note(request.filter.type, request.filter.text);
  const std::uint64_t serial = own.serial;
  if (!takes_all(own)) {
    std::string key;
    proto::assign_offset_key(key, request.topic, request.group);
    feature::visit_settings(core_.broker, TENON_CONFIG_FILTERS, key, note);
  }
  const Subscription& windows = *ledger.find(request.group, request.topic);
  const std::size_t before = filters.size();
  std::erase_if(filters, [&](const MemberFilter& one) {
    return !one.is_live(core_.now_ms) && !has_claim(one, windows);
  });
  while (filters.size() > kMemberFiltersMax) {
    filters.erase(std::ranges::min_element(filters, {}, [serial](const MemberFilter& one) {
      return std::pair(one.serial == serial, one.until_ms);
    }));
  }
  if (changed || filters.size() != before) {
    ledger.journal().filters(windows.begin()->second->id(), filters);
  }
  filters_ = &filters;
  own_ = &*std::ranges::find(filters, serial, &MemberFilter::serial);
}

bool Sorter::is_rival(const MemberFilter& filter) const noexcept {
  return &filter != own_ && filter.is_live(core_.now_ms);
}

bool Sorter::note_rivals(const Window& window, std::int64_t end) {
  if (own_ == nullptr || takes_all(*own_)) {
    return false;
  }
  bool any = false;
  for (MemberFilter& filter : *filters_) {
    if (is_rival(filter)) {
      filter.ends[window.place().source] = end;
    }
    any = any || (&filter != own_ && window.next() < end_for(filter, window));
  }
  return any;
}

std::int64_t Sorter::next_lapse_ms() const noexcept {
  std::int64_t first_ms = INT64_MAX;
  for (std::size_t i = 0; own_ != nullptr && i < filters_->size(); ++i) {
    const MemberFilter& filter = (*filters_)[i];
    first_ms = is_rival(filter) ? std::min(first_ms, filter.until_ms) : first_ms;
  }
  return first_ms;
}

void Sorter::recall(Window& window, bool ordered) const {
  std::vector<std::int64_t> offsets;
  for (const auto& [awaited, waiting] : window.aside()) {
    const auto filter = std::ranges::find(*filters_, awaited, &MemberFilter::serial);
    if (!ordered && filter != filters_->end() && is_rival(*filter)) {
      continue;
    }
    const std::size_t max = !ordered && awaited == serial() ? count_max_ : waiting.size();
    std::copy_n(waiting.begin(), std::min(max, waiting.size()), std::back_inserter(offsets));
  }
  for (const std::int64_t offset : offsets) {
    Delivery delivery = *window.find(offset);
    delivery.due_ms = core_.now_ms;
    core_.ledger->hold(window, offset, delivery);
  }
}

std::int64_t& Sorter::searched(Window& window) const {
  std::erase_if(window.unwanted_searched, [this](const auto& entry) {
    return std::ranges::find(*filters_, entry.first, &MemberFilter::serial) == filters_->end();
  });
  return window.unwanted_searched[serial()];
}

bool Sorter::has_own_tag(const Stored& record) const {
  return own_ == nullptr || !own_->tags || has_tag(*own_->tags, record);
}

bool Sorter::matches(const MemberFilter& filter,
                     const Window& window,
                     const Stored& record,
                     ReadResult& failure) {
  if (filter.tags) {
    return has_tag(*filter.tags, record);
  }
  Gap& gap = gaps_[{window.id(), filter.serial}];
  if (record.offset < gap.from || record.offset >= gap.to + (gap.ends_in_match ? 1 : 0)) {
    QueueRead read = Core::read_of(window, record.offset);
    read.filter = &filter.filter;
    std::optional<std::int64_t> match;
    ReadResult result = core_.loader->read(
        window.place(), read, [&match](const Stored& found) { match = found.offset; });
    if (result.status == TENON_INVALID || result.status == TENON_UNSUPPORTED) {
      result = {.next = INT64_MAX};  // the pops of its members are rejected
    }
    if (!match && (result.status < 0 || result.next == read.offset)) {
      failure = std::move(result);
      failure.status = failure.status < 0 ? failure.status : TENON_IO;
      return false;
    }
    gap = {
        .from = read.offset, .to = match.value_or(result.next), .ends_in_match = match.has_value()};
  }
  return gap.ends_in_match && gap.to == record.offset;
}

Sorter::Verdict Sorter::sort(const Window& window, const Stored& record) {
  using For = Verdict::For;
  Verdict verdict;
  const Delivery* const known = window.find(record.offset);
  if (own_ == nullptr || (known != nullptr && known->filter == own_->serial) ||
      matches(*own_, window, record, verdict.read)) {
    return {.whom = For::kThisMember};
  }
  for (auto it = filters_->begin(); it != filters_->end() && verdict.read.status >= 0; ++it) {
    if (is_rival(*it) && matches(*it, window, record, verdict.read)) {
      return {.whom = For::kAnotherMember, .serial = it->serial};
    }
    if (!it->is_live(core_.now_ms) && record.offset < end_for(*it, window) &&
        matches(*it, window, record, verdict.read)) {
      verdict.whom = For::kDepartedMember;
    }
  }
  verdict.whom = verdict.read.status < 0 ? For::kUnknown : verdict.whom;
  return verdict;
}

}  // namespace tenon::pop

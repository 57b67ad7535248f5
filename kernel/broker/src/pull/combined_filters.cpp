#include "pull/combined_filters.h"

#include "tenon/proto/properties.h"
#include "tenon/record/convert.h"

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

std::uint8_t verdict_by_entry(const FilterPtr& filter, const tenon_index_entry& entry) {
  std::uint8_t verdict = Filter::kYes;
  if (filter != nullptr) {
    filter->match_index(&entry, 1, &verdict);
  }
  return verdict;
}

/// A filter may be asked only what its earlier steps leave undecided, so this begins at the first.
std::uint8_t verdict_by_properties(const FilterPtr& filter, tenon_bytes properties) {
  tenon_index_entry entry{};
  entry.tags_code = proto::tags_code_of(record::text_of(properties));
  std::uint8_t verdict = verdict_by_entry(filter, entry);
  if (verdict == Filter::kUndecided) {
    filter->match_properties(&properties, 1, &verdict);
  }
  return verdict;
}

std::uint8_t verdict_by_body(const FilterPtr& filter, tenon_bytes properties, StoredBody& body) {
  const std::uint8_t verdict = verdict_by_properties(filter, properties);
  if (verdict != Filter::kUndecided) {
    return verdict;
  }
  return filter->match_body(properties, body) ? Filter::kYes : Filter::kNo;
}

class CombinedFilter final : public Filter {
 public:
  /// One part that says `decisive` makes the verdict `then`. If none does, it is the opposite.
  CombinedFilter(std::vector<FilterPtr> parts, Verdict decisive, Verdict then)
      : parts_(std::move(parts)),
        decisive_(decisive),
        then_(then) {}

  void match_index(const tenon_index_entry* in,
                   std::size_t n,
                   std::uint8_t* verdict) const override {
    std::transform(in, in + n, verdict, [this](const tenon_index_entry& entry) {
      return combine([&](const FilterPtr& part) { return verdict_by_entry(part, entry); });
    });
  }
  void match_properties(const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const override {
    std::transform(properties, properties + n, verdict, [this](tenon_bytes one) {
      return combine([&](const FilterPtr& part) { return verdict_by_properties(part, one); });
    });
  }
  bool match_body(tenon_bytes properties, StoredBody& body) const override {
    const auto ask = [&](const FilterPtr& part) { return verdict_by_body(part, properties, body); };
    return combine(ask) == kYes;
  }

 private:
  template <class Ask>
  std::uint8_t combine(const Ask& ask) const {
    std::uint8_t otherwise = then_ == kYes ? kNo : kYes;
    for (const FilterPtr& part : parts_) {
      const std::uint8_t verdict = ask(part);
      if (verdict == decisive_) {
        return then_;
      }
      otherwise = verdict == kUndecided ? verdict : otherwise;
    }
    return otherwise;
  }

  std::vector<FilterPtr> parts_;
  Verdict decisive_;
  Verdict then_;
};

class OriginFilter final : public Filter {
 public:
  explicit OriginFilter(TextMap<FilterPtr> by_topic)
      : by_topic_(std::move(by_topic)) {}

  void match_index(const tenon_index_entry* /*in*/,
                   std::size_t n,
                   std::uint8_t* verdict) const override {
    std::fill_n(verdict, n, std::uint8_t{kUndecided});
  }
  void match_properties(const tenon_bytes* properties,
                        std::size_t n,
                        std::uint8_t* verdict) const override {
    std::transform(properties, properties + n, verdict, [this](tenon_bytes one) {
      const FilterPtr* const filter = of_origin(one);
      return filter != nullptr ? verdict_by_properties(*filter, one) : std::uint8_t{kNo};
    });
  }
  bool match_body(tenon_bytes properties, StoredBody& body) const override {
    const FilterPtr* const filter = of_origin(properties);
    return filter != nullptr && verdict_by_body(*filter, properties, body) == kYes;
  }

 private:
  const FilterPtr* of_origin(tenon_bytes properties) const {
    const auto topic = proto::find_property(record::text_of(properties), proto::prop::kRetryTopic);
    const auto found = by_topic_.find(topic.value_or(""));
    return found != by_topic_.end() ? &found->second : nullptr;
  }

  TextMap<FilterPtr> by_topic_;
};

}  // namespace

FilterPtr matching_any(std::vector<FilterPtr> parts) {
  return std::make_shared<CombinedFilter>(std::move(parts), Filter::kYes, Filter::kYes);
}

FilterPtr matching_all(std::vector<FilterPtr> parts) {
  std::erase(parts, nullptr);
  if (parts.size() <= 1) {
    return parts.empty() ? nullptr : parts.front();
  }
  return std::make_shared<CombinedFilter>(std::move(parts), Filter::kNo, Filter::kNo);
}

FilterPtr matching_none(std::vector<FilterPtr> parts) {
  if (parts.empty()) {
    return nullptr;
  }
  return std::make_shared<CombinedFilter>(std::move(parts), Filter::kYes, Filter::kNo);
}

FilterPtr matching_by_origin(TextMap<FilterPtr> by_topic) {
  return std::make_shared<OriginFilter>(std::move(by_topic));
}

}  // namespace tenon::broker

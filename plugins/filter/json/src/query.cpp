#include "query.h"

#include "compile.h"
#include "picker.h"

#include "tenon/base/text.h"
#include "tenon/proto/json_dialect.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <string>

namespace tenon::filter_json {
namespace {

using filter_sql92::Value;

/// Bounds the passes over a body, and ends a cycle of references.
constexpr int kReferencesMax = 4;

/// Whether it is worth the rewriting: other bodies have no fields.
bool begins_with_container(std::string_view body) {
  const std::size_t first = body.find_first_not_of(" \t\r\n");
  return first != std::string_view::npos &&
         (body[first] == '{' || body[first] == '[' || body.starts_with("Set[") ||
          body.starts_with("TreeSet["));
}

/// Picks again, at the targets, what has met a reference. @return false if one leads nowhere
bool follow_references(std::string_view json,
                       const std::vector<Path>& wanted,
                       std::size_t depth_max,
                       std::vector<Picked>& picked) {
  const auto has_reference = [](const Picked& one) { return !one.reference.empty(); };
  if (std::ranges::none_of(picked, has_reference)) {
    return true;
  }
  std::vector<Path> paths = wanted;
  std::vector<std::size_t> steps_to_target(paths.size());
  for (int hops = 0; std::ranges::any_of(picked, has_reference); ++hops) {
    for (std::size_t i = 0; i < paths.size(); ++i) {
      if (!has_reference(picked[i])) {
        continue;
      }
      const std::span<const Step> path = paths[i];
      const std::size_t at = picked[i].steps_to_reference;
      auto target = target_of(picked[i].reference, path.first(at));
      if (!target || hops == kReferencesMax) {
        return false;
      }
      steps_to_target[i] = target->size() + std::max(steps_to_target[i], at) - at;
      std::ranges::copy(path.subspan(at), std::back_inserter(*target));
      paths[i] = *std::move(target);
    }
    pick(json, paths, depth_max, picked);
  }
  return std::ranges::equal(
      picked, steps_to_target, std::greater_equal(), &Picked::steps_found, std::identity());
}

}  // namespace

Query::Query(std::string_view text)
    : program_(filter_sql92::compile(text, filter_sql92::Dialect::kDocument, {})) {
  const std::vector<std::string>& names = program_.properties();
  std::ranges::transform(names, std::back_inserter(paths_), path_of);
  for (const std::string& name : names) {
    fallbacks_.push_back(name == "TAGS" ? kTag : kNone);
    if (name == "$" || name.starts_with("$.") || name.starts_with("$[")) {
      fallbacks_.back() = paths_.size();
      paths_.push_back(path_of(std::string_view(name).substr(name.starts_with("$.") ? 2 : 1)));
    }
  }
}

Verdict Query::judge(std::string_view body, const BodyLimits& limits, std::string_view tag) const {
  if (body.size() > limits.bytes_max) {
    return Verdict::kTooLarge;
  }
  const auto plain = skip_byte_order_mark(body);
  if (!plain) {
    return Verdict::kNotJson;
  }
  body = plain.value();

  std::vector<Picked> picked;
  std::string repaired;
  Reading reading = pick(body, paths_, limits.depth_max, picked);
  if (reading == Reading::kNotJson && begins_with_container(body)) {
    auto standard =
        proto::normalize_json(body, {.depth_max = limits.depth_max, .non_finite = true});
    if (!standard) {
      return standard.error().code == Errc::kLimit ? Verdict::kTooDeep : Verdict::kNotJson;
    }
    body = repaired = std::move(standard).value();
    reading = pick(body, paths_, limits.depth_max, picked);
  }
  if (reading != Reading::kWhole) {
    return reading == Reading::kTooDeep ? Verdict::kTooDeep : Verdict::kNotJson;
  }
  if (!follow_references(body, paths_, limits.depth_max, picked)) {
    return Verdict::kBadReference;
  }
  std::vector<Value> values(fallbacks_.size());
  for (std::size_t i = 0; i < values.size(); ++i) {
    if (const std::size_t other = fallbacks_[i]; other == kNone || picked[i].steps_found > 0) {
      values[i] = picked[i].value();
    } else if (other != kTag) {
      values[i] = picked[other].value();
    } else if (!tag.empty()) {
      values[i] = Value::text(tag);
    }
  }
  return program_.evaluate(values.data()) == filter_sql92::Outcome::kTrue ? Verdict::kYes
                                                                          : Verdict::kNo;
}

}  // namespace tenon::filter_json

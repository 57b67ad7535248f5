// Which features a send concerns, by the names of its properties.
#pragma once

#include "tenon/proto/properties.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// One bit for each feature, by its index.
using FeatureSet = std::uint32_t;

/// Thread: any, once nothing is added any more.
class Triggers {
 public:
  /// @param name  of a property; "*" = every send
  void add(std::string_view name, FeatureSet features) {
    if (name == "*") {
      always_ |= features;
    } else {
      lengths_[initial_of(name)] |= length_bit(name);
      names_.emplace_back(name, features);
    }
  }

  FeatureSet always() const noexcept { return always_; }
  /// Most names are told apart by their first letter and length alone.
  FeatureSet of(std::string_view name) const noexcept {
    FeatureSet found = 0;
    if ((lengths_[initial_of(name)] & length_bit(name)) != 0) {
      for (const auto& [trigger, features] : names_) {
        found |= trigger == name ? features : 0;
      }
    }
    return found;
  }
  FeatureSet in(std::string_view properties) const noexcept {
    FeatureSet found = always_;
    for (proto::PropertyIterator it(properties); it.next();) {
      found |= of(it.name());
    }
    return found;
  }

 private:
  static constexpr std::size_t kInitials = 16;

  static std::size_t initial_of(std::string_view name) noexcept {
    return name.empty() ? 0 : static_cast<unsigned char>(name.front()) % kInitials;
  }
  static std::uint64_t length_bit(std::string_view name) noexcept {
    return std::uint64_t{1} << std::min<std::size_t>(name.size(), 63);
  }

  FeatureSet always_ = 0;
  std::array<std::uint64_t, kInitials> lengths_{};
  std::vector<std::pair<std::string, FeatureSet>> names_{};
};

}  // namespace tenon::broker

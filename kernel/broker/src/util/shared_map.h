// A map from names to shared objects whose copies share their nodes (a hash trie with path copying):
// a copy costs one reference, a change O(log n). A table can so be published after every change.
#pragma once

#include "util/hashing.h"

#include <algorithm>
#include <cstddef>
#include <limits>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::broker {

/// Thread: as a value; different copies may be used by different threads.
template <class T>
class SharedMap {
 public:
  using Ptr = std::shared_ptr<const T>;
  struct Entry {
    std::string_view first{};  ///< the name; it is stored in the object
    Ptr second{};
    std::size_t hash = 0;
  };

  std::size_t size() const noexcept { return size_; }
  bool empty() const noexcept { return size_ == 0; }

  /// @return end() if there is none; valid until this copy changes. Does not allocate.
  const Entry* find(std::string_view name) const noexcept {
    const std::size_t hash = TextHash{}(name);
    const Node* node = root_.get();
    for (unsigned shift = 0; node != nullptr && !node->children.empty(); shift += kBits) {
      node = node->children[slot(hash, shift)].get();
    }
    if (node != nullptr) {
      for (const Entry& entry : node->entries) {
        if (entry.hash == hash && entry.first == name) {
          return &entry;
        }
      }
    }
    return end();
  }
  const Entry* end() const noexcept { return nullptr; }
  /// @return null if there is none
  Ptr get(std::string_view name) const noexcept {
    const Entry* entry = find(name);
    return entry == nullptr ? nullptr : entry->second;
  }

  /// Adds or replaces. @param name  must be stored in `*value`
  void set(std::string_view name, Ptr value) {
    const bool added = find(name) == nullptr;
    root_ = with(root_.get(), {name, std::move(value), TextHash{}(name)}, 0);
    size_ += added ? 1 : 0;
  }
  /// @return false if there was none
  bool erase(std::string_view name) {
    if (find(name) == nullptr) {
      return false;
    }
    root_ = with(root_.get(), {name, nullptr, TextHash{}(name)}, 0);
    --size_;
    return true;
  }

  /// Calls visit(const Ptr&) for each object, in no particular order. Does not allocate.
  template <class Visit>
  void for_each(const Visit& visit) const {
    walk(root_.get(), visit);
  }

  /// Calls visit(name), maybe twice, where the maps have different objects. Shared nodes cost nothing.
  template <class Visit>
  void for_each_difference(const SharedMap& other, const Visit& visit) const {
    walk_unshared(root_.get(), other.root_.get(), other, visit);
    walk_unshared(other.root_.get(), root_.get(), *this, visit);
  }

 private:
  static constexpr unsigned kBits = 5;
  static constexpr std::size_t kFanOut = std::size_t{1} << kBits;
  static constexpr std::size_t kLeafMax = 16;

  /// A leaf has entries, any other node kFanOut children.
  struct Node {
    std::vector<Entry> entries{};
    std::vector<std::shared_ptr<const Node>> children{};
  };

  static std::size_t slot(std::size_t hash, unsigned shift) noexcept {
    return (hash >> shift) % kFanOut;
  }

  /// A copy of the node with the entry, or without its name if it has no object.
  // NOLINTNEXTLINE(misc-no-recursion): as deep as a hash has groups of kBits
  static std::shared_ptr<const Node> with(const Node* old, Entry entry, unsigned shift) {
    auto node = old == nullptr ? std::make_shared<Node>() : std::make_shared<Node>(*old);
    if (!node->children.empty()) {
      auto& child = node->children[slot(entry.hash, shift)];
      child = with(child.get(), std::move(entry), shift + kBits);
      return node;
    }
    std::erase_if(node->entries, [&](const Entry& e) { return e.first == entry.first; });
    if (entry.second != nullptr) {
      node->entries.reserve(node->entries.size() + 1);
      node->entries.push_back(std::move(entry));
    }
    if (node->entries.size() > kLeafMax && shift < std::numeric_limits<std::size_t>::digits) {
      node->children.resize(kFanOut);
      for (Entry& moved : std::exchange(node->entries, {})) {
        auto& child = node->children[slot(moved.hash, shift)];
        child = with(child.get(), std::move(moved), shift + kBits);
      }
    }
    return node->entries.empty() && node->children.empty() ? nullptr : node;
  }

  template <class Visit>
  static void walk(const Node* node, const Visit& visit) {  // NOLINT(misc-no-recursion)
    if (node == nullptr) {
      return;
    }
    for (const Entry& entry : node->entries) {
      visit(entry.second);
    }
    for (const auto& child : node->children) {
      walk(child.get(), visit);
    }
  }

  /// @param twin  the node of `other` at the same place, if there is one
  template <class Visit>
  // NOLINTNEXTLINE(misc-no-recursion)
  static void walk_unshared(const Node* node,
                            const Node* twin,
                            const SharedMap& other,
                            const Visit& visit) {
    if (node == nullptr || node == twin) {
      return;
    }
    for (const Entry& entry : node->entries) {
      if (other.get(entry.first) != entry.second) {
        visit(entry.first);
      }
    }
    const bool branches = twin != nullptr && !twin->children.empty();
    for (std::size_t i = 0; i < node->children.size(); ++i) {
      walk_unshared(
          node->children[i].get(), branches ? twin->children[i].get() : nullptr, other, visit);
    }
  }

  std::shared_ptr<const Node> root_{};
  std::size_t size_ = 0;
};

}  // namespace tenon::broker

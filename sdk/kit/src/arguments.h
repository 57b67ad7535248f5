// Arguments laid out so that a plug-in which breaks the rules of the ABI is found out.
#pragma once

#include "session.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tenon::kit {

/// Fills what a plug-in must not read or write. As a pointer it is invalid.
inline constexpr std::uint8_t kPoison = 0xA5;

/// Bytes that end at an inaccessible page: whoever looks for a NUL behind them, or writes too much,
/// crashes at once.
class GuardedBytes {
 public:
  explicit GuardedBytes(std::string_view content);
  GuardedBytes(GuardedBytes&& other) noexcept
      : mapping_(std::exchange(other.mapping_, {})),
        content_(other.content_) {}
  GuardedBytes& operator=(GuardedBytes&&) = delete;
  ~GuardedBytes();

  std::uint8_t* data() const noexcept { return content_.data(); }
  tenon_bytes bytes() const noexcept { return {content_.data(), content_.size()}; }
  tenon_str str() const noexcept {
    return {reinterpret_cast<const char*>(data()), content_.size()};
  }

 private:
  std::span<std::uint8_t> mapping_{};
  std::span<std::uint8_t> content_{};
};

/// An array as a host with newer headers passes it: the stride is larger than sizeof(T).
template <class T>
class StridedArray {
 public:
  static constexpr std::size_t kStride = sizeof(T) + 24;

  explicit StridedArray(std::size_t n)
      : n_(n),
        memory_(std::string(n * kStride, static_cast<char>(kPoison))) {
    for (std::size_t i = 0; i < n; ++i) {
      (*this)[i] = T{};
    }
  }

  T* first() const noexcept { return reinterpret_cast<T*>(memory_.data()); }
  T& operator[](std::size_t i) const noexcept { return *TENON_AT_MUT(T, first(), kStride, i); }
  std::size_t size() const noexcept { return n_; }

  void require_gaps_untouched(std::string_view function) const {
    for (std::size_t i = 0; i < n_; ++i) {
      const std::uint8_t* element = memory_.data() + i * kStride;
      require(
          std::all_of(
              element + sizeof(T), element + kStride, [](std::uint8_t b) { return b == kPoison; }),
          "{} wrote between the elements of its output; step by the stride (TENON_AT_MUT)",
          function);
    }
  }

 private:
  std::size_t n_;
  GuardedBytes memory_;
};

/// A zeroed struct of the ABI that knows its size.
template <class T>
T sized() {
  T value{};
  value.size = sizeof value;
  return value;
}

/// A sink that keeps what it is given.
class Collector {
 public:
  Collector();
  Collector(const Collector&) = delete;
  Collector& operator=(const Collector&) = delete;

  std::vector<std::pair<std::string, std::string>> pairs{};
  const tenon_sink sink;
};

/// Property texts: usual, empty, long and malformed ones. Some give odd values to common names, and to
/// each word of the options and expressions.
std::vector<GuardedBytes> sample_properties(const Session& session);

/// `count` queues, sorted, on two brokers if there are several.
StridedArray<tenon_queue_ref> sample_queues(std::uint32_t count);

}  // namespace tenon::kit

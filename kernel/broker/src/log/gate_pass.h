// A pass marks a request that came while the gate was open. A planned change of master waits for all
// passes, so that each request is either carried out here or forwarded, and none is caught in
// between.
#pragma once

#include <atomic>
#include <cstdint>

namespace tenon::broker {

/// A pass counts from its construction until it and all its copies are gone. Thread: any.
class GatePass {
 public:
  GatePass() = default;
  explicit GatePass(std::atomic<std::int32_t>* count) noexcept
      : count_(count) {
    if (count_ != nullptr) {
      count_->fetch_add(1);
    }
  }
  GatePass(const GatePass& other) noexcept
      : GatePass(other.count_) {}
  GatePass& operator=(const GatePass&) = delete;
  ~GatePass() {
    if (count_ != nullptr) {
      count_->fetch_sub(1);
    }
  }

  explicit operator bool() const noexcept { return count_ != nullptr; }

 private:
  std::atomic<std::int32_t>* const count_ = nullptr;
};

}  // namespace tenon::broker

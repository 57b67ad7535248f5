// A hold keeps the bytes of a read from the storage valid.
#pragma once

#include "tenon/abi/types.h"

namespace tenon::broker {

inline void release_hold(tenon_hold& hold) noexcept {
  if (hold.release != nullptr) {
    hold.release(hold.owner, hold.id);
  }
  hold = {};
}

/// A read fills `raw`; the end of the scope releases it.
struct ScopedHold {
  ScopedHold() = default;
  ScopedHold(const ScopedHold&) = delete;
  ScopedHold& operator=(const ScopedHold&) = delete;
  ~ScopedHold() { release_hold(raw); }

  tenon_hold raw{};
};

}  // namespace tenon::broker

// These helpers pass texts and pairs of texts across the plug-in ABI.
#pragma once

#include "tenon/host/plugin_registry.h"

#include <span>
#include <string_view>

namespace tenon::host {

inline tenon_bytes abi_bytes(std::string_view bytes) noexcept {
  return {reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size()};
}

inline void put_pair(const tenon_sink& out, std::string_view key, std::string_view value = {}) {
  const tenon_kv pair{abi_str(key), abi_str(value)};
  out.put(out.ctx, &pair, 1);
}

/// The sink hands each key and value to `put`, which must outlive it and must not throw.
template <class Put>
tenon_sink pair_sink(Put& put) noexcept {
  const auto each = [](void* ctx, const tenon_kv* pairs, std::size_t n) noexcept {
    for (const tenon_kv& pair : std::span(pairs, n)) {
      (*static_cast<Put*>(ctx))(text(pair.key), text(pair.value));
    }
  };
  return {sizeof(tenon_sink), 0, &put, each};
}

}  // namespace tenon::host

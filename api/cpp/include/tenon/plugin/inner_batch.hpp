// One message of an inner batch as a record of its own, for a storage or wrapper that serves
// message_at from its own copy. Since 1.4. Not part of plugin.hpp.
#pragma once

#include "tenon/plugin/log.hpp"

#include <array>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

namespace tenon::plugin {
namespace detail {

inline std::string big_endian(std::uint64_t value, std::size_t bytes) {
  std::string out(bytes, '\0');
  for (; bytes > 0; value >>= 8) {
    out[--bytes] = static_cast<char>(value);
  }
  return out;
}

inline std::string_view take_bytes(std::string_view& rest, std::size_t n) {
  if (n > rest.size()) {
    throw Failure(TENON_CORRUPT, "a message of an inner batch is cut off");
  }
  const std::string_view taken = rest.substr(0, n);
  rest.remove_prefix(n);
  return taken;
}

inline std::size_t take_length(std::string_view& rest, std::size_t bytes) {
  std::size_t value = 0;
  for (const char byte : take_bytes(rest, bytes)) {
    value = value << 8 | static_cast<std::uint8_t>(byte);
  }
  return value;
}

/// CRC-32 without its top bit; these headers link to no library.
inline std::uint32_t body_checksum(std::string_view body) noexcept {
  static constexpr auto kTable = [] {
    std::array<std::uint32_t, 256> table{};
    for (std::uint32_t i = 0; i < table.size(); ++i) {
      table[i] = i;
      for (int bit = 0; bit < 8; ++bit) {
        table[i] = table[i] >> 1 ^ (table[i] & 1) * 0xedb88320;
      }
    }
    return table;
  }();
  std::uint32_t sum = ~0U;
  for (const char byte : body) {
    sum = sum >> 8 ^ kTable[(sum ^ static_cast<std::uint8_t>(byte)) & 0xff];
  }
  return ~sum & 0x7fffffff;
}

/// A message's own properties, and those of its batch if all fit.
inline std::string with_shared(std::string_view own, tenon_bytes of_batch) {
  std::string all(own);
  tenon_str key{};
  tenon_str value{};
  for (std::size_t at = 0; tenon_prop_next(of_batch, &at, &key, &value) != 0;) {
    const std::string_view name = text(key);
    if (name != "UNIQ_KEY" && name != "TAGS" && name != "KEYS" && name != "INNER_NUM" &&
        name != "INNER_BASE" && name != "INNER_FORMAT") {
      all.append(all.empty() || all.back() == '\2' ? "" : "\2")
          .append(name)
          .append("\1")
          .append(text(value));
    }
  }
  return all.size() <= INT16_MAX ? all : std::string(own);
}

}  // namespace detail

/// What message_at gives for the position of `stored` + 1 + `index`. Empty if `stored` is no inner
/// batch or has no such message. Throws Failure with TENON_CORRUPT if it is cut off, and with
/// TENON_UNSUPPORTED if it is compressed: these headers link to no codec.
inline std::string inner_message(std::span<const std::uint8_t> stored, std::uint32_t index) {
  using detail::big_endian, detail::take_bytes, detail::take_length;
  const StoredMessage batch(stored);
  if (index >= batch.inner_count()) {
    return {};
  }
  if (batch.is_compressed()) {
    throw Failure(TENON_UNSUPPORTED, "the inner batch is compressed");
  }
  const tenon_record& r = batch.record;
  std::string_view entries(reinterpret_cast<const char*>(r.body.ptr), r.body.len);
  std::string_view flag;
  std::string_view body;
  std::string_view own;
  // The size in front of an entry is not read: Java stores what the producer wrote there.
  for (std::uint32_t i = 0; i <= index; ++i) {
    flag = take_bytes(entries, 16).substr(12);
    body = take_bytes(entries, take_length(entries, 4));
    own = take_bytes(entries, take_length(entries, 2));
  }
  const std::string properties = detail::with_shared(own, r.properties);

  // The times, hosts and counts behind the flags are the batch's.
  const std::string_view head(reinterpret_cast<const char*>(stored.data()), stored.size());
  const std::size_t shared_bytes =
      44U + (r.born_host.family == 6 ? 12U : 0U) + (r.store_host.family == 6 ? 12U : 0U);
  const bool long_topic = stored[7] == 0xab;
  std::string out(head.substr(4, 4));
  out.append(big_endian(detail::body_checksum(body), 4))
      .append(big_endian(r.queue_id, 4))
      .append(flag);
  out.append(big_endian(static_cast<std::uint64_t>(batch.queue_offset) + index, 8));
  out.append(big_endian(batch.phys + 1 + index, 8));
  out.append(big_endian(static_cast<std::uint32_t>(r.sys_flag) & ~0xc0U, 4));
  out.append(head.substr(40, shared_bytes)).append(big_endian(body.size(), 4)).append(body);
  out.append(big_endian(r.topic.len, long_topic ? 2 : 1)).append(text(r.topic));
  out.append(big_endian(properties.size(), 2)).append(properties);
  return big_endian(out.size() + 4, 4).append(out);
}

}  // namespace tenon::plugin

// The commit log as a feature reads it: stored records taken apart, by position or by queue offset.
// Since 1.3. Not part of plugin.hpp.
#pragma once

#include "tenon/abi/feature.h"
#include "tenon/plugin/views.hpp"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace tenon::plugin {

/// Empty if it is absent.
inline std::string_view property(tenon_bytes properties, std::string_view name) noexcept {
  tenon_str value{};
  tenon_prop_find(properties, str(name), &value);
  return text(value);
}

/// Java's String.hashCode() of a UTF-8 text, by which consume queues know a tag.
inline std::int32_t java_hash(std::string_view utf8) noexcept {
  std::uint32_t hash = 0;
  for (std::size_t i = 0; i < utf8.size();) {
    const std::uint32_t lead = static_cast<std::uint8_t>(utf8[i++]);
    std::uint32_t more =
        (lead >= 0xc0 ? 1U : 0U) + (lead >= 0xe0 ? 1U : 0U) + (lead >= 0xf0 ? 1U : 0U);
    std::uint32_t code = more == 0 ? lead : lead & (0x3fU >> more);
    for (; more > 0 && i < utf8.size(); --more) {
      code = code << 6 | (static_cast<std::uint8_t>(utf8[i++]) & 0x3fU);
    }
    if (code > 0xffff) {  // two UTF-16 units
      hash = 31 * hash + 0xd7c0 + (code >> 10);
      code = 0xdc00 + (code & 0x3ff);
    }
    hash = 31 * hash + code;
  }
  return static_cast<std::int32_t>(hash);
}

/// Gives a record that is to be appended its properties, which must outlive the append, and what
/// the queue and the key index take from them.
inline void set_properties(tenon_record& record, std::string_view properties) noexcept {
  record.properties = {reinterpret_cast<const std::uint8_t*>(properties.data()), properties.size()};
  record.tags_code = java_hash(property(record.properties, "TAGS"));
  record.keys = str(property(record.properties, "KEYS"));
  record.uniq_key = str(property(record.properties, "UNIQ_KEY"));
}

/// A copy of a stored record. Can be moved but not copied, as `record` points into it.
class StoredMessage {
 public:
  /// Throws Failure with TENON_CORRUPT if the bytes are no record.
  explicit StoredMessage(std::span<const std::uint8_t> stored)
      : bytes_(std::make_unique<std::uint8_t[]>(stored.size())),
        rest_(bytes_.get(), stored.size()) {
    std::copy(stored.begin(), stored.end(), bytes_.get());
    take(4);
    const bool long_topic = number<std::uint32_t>() == 0xdaa320ab;
    take(4);  // checksum of the body
    record.queue_id = number<std::uint32_t>();
    record.flag = number<std::int32_t>();
    queue_offset = number<std::int64_t>();
    phys = number<std::uint64_t>();
    record.sys_flag = number<std::int32_t>();
    record.born_ms = number<std::int64_t>();
    record.born_host = address((record.sys_flag & 0x10) != 0);
    record.store_ms = number<std::int64_t>();
    record.store_host = address((record.sys_flag & 0x20) != 0);
    record.reconsume_times = number<std::int32_t>();
    record.prepared_offset = number<std::int64_t>();
    record.count = 1;
    const auto body = take(number<std::uint32_t>());
    record.body = {body.data(), body.size()};
    record.topic = str(chars(long_topic ? number<std::uint16_t>() : number<std::uint8_t>()));
    set_properties(record, chars(number<std::uint16_t>()));
  }

  bool is_compressed() const noexcept { return (record.sys_flag & 1) != 0; }

  /// The messages in it, if it is an inner batch whose messages message_at finds; else 0.
  std::uint32_t inner_count() const {
    constexpr std::int32_t kInnerBatch = 0xc0;
    std::uint32_t count = 0;
    if ((record.sys_flag & kInnerBatch) == kInnerBatch &&
        (!is_compressed() || property(record.properties, "INNER_FORMAT") == "1") &&
        property(record.properties, "INNER_BASE") == std::to_string(queue_offset)) {
      const std::string_view number = property(record.properties, "INNER_NUM");
      std::from_chars(number.data(), number.data() + number.size(), count);
    }
    return count;
  }

  tenon_record record{};  ///< ready to be appended again
  std::uint64_t phys = 0;
  std::int64_t queue_offset = 0;

 private:
  std::span<const std::uint8_t> take(std::size_t n) {
    if (n > rest_.size()) {
      throw Failure(TENON_CORRUPT, "a stored record is cut off");
    }
    const auto taken = rest_.first(n);
    rest_ = rest_.subspan(n);
    return taken;
  }
  std::string_view chars(std::size_t n) {
    return {reinterpret_cast<const char*>(take(n).data()), n};
  }
  template <class T>
  T number() {
    std::uint64_t value = 0;
    for (const std::uint8_t byte : take(sizeof(T))) {
      value = value << 8 | byte;
    }
    return static_cast<T>(value);
  }
  tenon_addr address(bool v6) {
    tenon_addr out{};
    const auto ip = take(v6 ? 16 : 4);
    std::copy(ip.begin(), ip.end(), out.ip);
    out.port = static_cast<std::uint16_t>(number<std::uint32_t>());
    out.family = v6 ? 6 : 4;
    return out;
  }

  std::unique_ptr<std::uint8_t[]> bytes_;
  std::span<const std::uint8_t> rest_;
};

/// Thread: [worker], from the first lead or arrival on. Failures of the storage are thrown as
/// Failure; after TENON_IO the record may become readable again, so do not skip it.
class LogReader {
 public:
  explicit LogReader(const tenon_host_feature& broker) noexcept
      : log_(*broker.log),
        self_(broker.log_self) {}

  tenon_log_bounds bounds() const noexcept {
    tenon_log_bounds out{};
    out.size = sizeof out;
    log_.log_bounds(self_, &out);
    return out;
  }

  StoredMessage at(std::uint64_t phys) const {
    tenon_view view{};
    Held held;
    ErrorText err;
    err.check(log_.message_at(self_, phys, &view, &held.hold, err.raw()));
    return StoredMessage({view.ptr, view.len});
  }

  /// The first message of a queue at or behind `offset` that has not expired, if there is one.
  std::optional<StoredMessage> next(std::string_view topic,
                                    std::uint32_t queue_id,
                                    std::int64_t offset) const {
    tenon_queue queue = 0;
    tenon_queue_bounds range{};
    range.size = sizeof range;
    if (log_.open_queue(self_, str(topic), queue_id, 0, &queue, nullptr) < 0 ||
        log_.queue_bounds(self_, queue, &range) < 0) {
      return std::nullopt;
    }
    for (offset = std::max(offset, range.min_offset); offset < range.max_offset;) {
      tenon_index_entry entry{};
      std::size_t n = 0;
      Held held;
      const std::int64_t from = offset;
      const tenon_status status =
          log_.index_read(self_, queue, from, &entry, sizeof entry, 1, &n, &offset, &held.hold);
      if (status >= 0 && n == 1) {
        StoredMessage stored = at(entry.phys);
        if (stored.inner_count() == 0) {
          return stored;
        }
        return inner_at(stored, from - stored.queue_offset);
      }
      if (status != TENON_GAP) {
        throw Failure(TENON_IO, "the queue of " + std::string(topic) + " cannot be read");
      }
    }
    return std::nullopt;
  }

  /// Calls `visit(const StoredMessage&)` for the messages of all topics from `begin`, which lies
  /// between two records, up to `end`. What has expired is left out.
  template <class Visit>
  void replay(std::uint64_t begin, std::uint64_t end, Visit visit) const {
    constexpr std::uint32_t kFillerMagic = 0xcbd43194;  // up to the end of a segment
    for (std::uint64_t phys = std::max(begin, bounds().min_phys); phys < end;) {
      tenon_view head{};
      Held held;
      ErrorText err;
      err.check(log_.read_log(self_, phys, 8, 0, &head, &held.hold, err.raw()));
      if (head.len < 8 || word(head.ptr) < 8) {
        throw Failure(TENON_CORRUPT, "the log has no record at " + std::to_string(phys));
      }
      if (word(head.ptr + 4) != kFillerMagic) {
        const StoredMessage stored = at(phys);
        const std::uint32_t count = stored.inner_count();
        if (count == 0) {
          visit(stored);
        }
        for (std::uint32_t i = 0; i < count; ++i) {
          visit(inner_at(stored, i));
        }
      }
      phys += word(head.ptr);
    }
  }

 private:
  struct Held {
    Held() = default;
    Held(const Held&) = delete;
    Held& operator=(const Held&) = delete;
    ~Held() {
      if (hold.release != nullptr) {
        hold.release(hold.owner, hold.id);
      }
    }
    tenon_hold hold{};
  };
  /// Release 1.3.0 may have stored a batch in fewer bytes than its messages need for their positions.
  StoredMessage inner_at(const StoredMessage& batch, std::int64_t index) const {
    StoredMessage found = at(batch.phys + 1 + static_cast<std::uint64_t>(index));
    if (found.queue_offset != batch.queue_offset + index ||
        found.record.queue_id != batch.record.queue_id ||
        text(found.record.topic) != text(batch.record.topic)) {
      throw Failure(TENON_CORRUPT, "a message of a batch has no position; read it with pull");
    }
    return found;
  }
  static std::uint32_t word(const std::uint8_t* p) noexcept {
    return std::uint32_t{p[0]} << 24 | std::uint32_t{p[1]} << 16 | std::uint32_t{p[2]} << 8 | p[3];
  }

  const tenon_storage& log_;
  void* self_;
};

}  // namespace tenon::plugin

// The hashed keys of appended batches, on their way to the key index. The appender has a batch in its
// cache; the dispatcher would have to map and read it again. What does not fit in is read from the log.
#pragma once

#include "index/key_index.h"

#include <boost/lockfree/spsc_queue.hpp>

#include <cstddef>
#include <cstdint>
#include <new>

namespace tenon::store_file {

/// Threads: one at a time offers; the rest belongs to whoever feeds the index.
class KeyHandover {
 public:
  static constexpr std::size_t kMessagesMax = 1024;

  /// All keys of the records in [from, to) of the log.
  struct KeyRange {
    std::uint64_t from = 0;
    std::uint64_t to = 0;
    std::size_t records = 0;
    std::size_t hashes = 0;
  };

  KeyHandover() {
    offered_.records.reserve(kMessagesMax);
    offered_.hashes.reserve(4 * kMessagesMax);
  }

  /// Calls collect(KeyGroup&) if there is room, and a batch of so many messages is worth it.
  template <class Collect>
  void offer(std::uint64_t from,
             std::uint64_t to,
             std::size_t messages,
             const Collect& collect) noexcept {
    if (messages < kMessagesMin || messages > kMessagesMax ||
        messages > records_.write_available() || ranges_.write_available() == 0) {
      return;
    }
    offered_.clear();
    try {
      collect(offered_);
    } catch (const std::bad_alloc&) {
      return;  // the batch is stored, and its keys are read from there
    }
    if (offered_.hashes.size() <= hashes_.write_available()) {
      ranges_.push({from,
                    to,
                    records_.push(offered_.records.data(), offered_.records.size()),
                    hashes_.push(offered_.hashes.data(), offered_.hashes.size())});
    }
  }

  /// The first one that begins at or behind `phys`; earlier ones are dropped. Null if there is none.
  const KeyRange* first_from(std::uint64_t phys) {
    for (KeyGroup dropped; ranges_.read_available() > 0; take_first(dropped)) {
      if (ranges_.front().from >= phys) {
        return &ranges_.front();
      }
    }
    return nullptr;
  }
  /// Takes out the one that first_from() has given. @return its end
  std::uint64_t take_first(KeyGroup& keys) {
    const KeyRange first = ranges_.front();
    keys.records.resize(first.records);
    keys.hashes.resize(first.hashes);
    records_.pop(keys.records.data(), first.records);
    hashes_.pop(keys.hashes.data(), first.hashes);
    ranges_.pop();
    return first.to;
  }
  /// When the log is cut: other records will have these positions.
  void clear() { first_from(TENON_NO_LIMIT); }

 private:
  static constexpr std::uint32_t kMessagesMin = 8;

  KeyGroup offered_{};
  boost::lockfree::spsc_queue<KeyRange> ranges_{1024};
  boost::lockfree::spsc_queue<KeyGroup::Record> records_{64 * kMessagesMax};
  boost::lockfree::spsc_queue<std::int32_t> hashes_{256 * kMessagesMax};
};

}  // namespace tenon::store_file

// What append needs to know of each message in a batch, found in one pass that needs no lock.
#pragma once

#include "tenon/abi/storage_types.h"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

namespace tenon::store_file {

struct BatchNotes {
  /// A record of a batch, or an entry of an inner batch. Either ends with its properties.
  struct Message {
    std::uint32_t bytes;
    std::int32_t tags_code;
    std::uint16_t properties_bytes;
    std::uint16_t key_count;
    std::uint16_t store_ms_at;  ///< within a record
  };
  const char* objection = nullptr;  ///< why the batch cannot be stored
  std::span<const Message> messages{};
  std::span<const std::int32_t> key_hashes{};
  bool has_all_keys = true;  ///< else there was no room, and the index reads them from the log
  bool names_lmqs = false;
  /// Of a packed batch: its KEYS, if its ids have few stems and its messages have no keys.
  std::string_view stems{};

  static constexpr std::size_t kStemsBytes = 240;

  /// With room for the stems, and a few keys of each message.
  static std::size_t bytes_for(std::size_t count) noexcept {
    return sizeof(BatchNotes) + kStemsBytes + count * 2 * sizeof(Message);
  }
  /// Takes the notes of a batch of either kind. Thread: any.
  /// @param room  aligned to 8. @return null if it is too small
  static const BatchNotes* take(const tenon_record& batch, std::span<std::byte> room) noexcept;
};

}  // namespace tenon::store_file

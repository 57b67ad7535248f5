// What objects and catalogs are made of: big-endian fields in zstd frames, behind a magic number.
#pragma once

#include "tenon/archive/object.h"
#include "tenon/base/fields.h"

#include <concepts>
#include <string>
#include <string_view>

namespace tenon::archive {

class Encoder {
 public:
  template <class... Field>
  void put(const Field&... fields) {
    (put_one(fields), ...);
  }
  void count(std::size_t n) { put(static_cast<std::uint32_t>(n)); }

  std::string bytes{};

 private:
  template <std::integral T>
  void put_one(T number) {
    append_be(bytes, number);
  }
  void put_one(std::string_view text) { append_sized(bytes, text); }
  void put_one(const Part& p) { put(p.at, p.bytes, p.plain_bytes, p.crc); }
  void put_one(const Span& s) { put(s.queue_id, s.first, s.end, s.first_ms, s.last_ms); }
};

class Decoder : public FieldCursor {
 public:
  using FieldCursor::FieldCursor;

  template <class... Field>
  void get(Field&... fields) {
    (get_one(fields), ...);
  }

 private:
  template <std::integral T>
  void get_one(T& number) {
    number = next<T>();
  }
  void get_one(bool& flag) { flag = next<std::uint8_t>() != 0; }
  void get_one(std::string& value) { value = text(); }
  void get_one(Part& p) {
    get(p.at, p.bytes, p.plain_bytes, p.crc);
    require(p.bytes > 0);
  }
  void get_one(Span& s) {
    get(s.queue_id, s.first, s.end, s.first_ms, s.last_ms);
    require(s.first >= 0 && s.first < s.end && s.first_ms >= 0 && s.first_ms <= s.last_ms);
  }
};

inline constexpr std::size_t kPartBytes = 20;
inline constexpr std::size_t kSpanBytes = 36;

/// Appends the compressed form to `out`.
Part pack(std::string_view plain, std::string& out);
/// @return kCorrupt unless `packed` is what pack() has written
Result<std::string> unpack(std::string_view packed, const Part& part);
/// Reads a magic number and a version. @return kIncompatible for another version
Result<> check_format(Decoder& in, std::uint32_t magic);

/// The result, with the name of its object in an error.
template <class T>
Result<T> in_object(const std::string& name, Result<T> result) {
  if (!result) {
    return Error{result.error().code, name + ": " + result.error().detail};
  }
  return result;
}

}  // namespace tenon::archive

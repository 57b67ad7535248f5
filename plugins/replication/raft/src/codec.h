// Big-endian fields, for the wire and the side files.
#pragma once

#include "message.h"

#include "tenon/base/crc32.h"
#include "tenon/base/fields.h"
#include "tenon/plugin/views.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::raft {

using plugin::Failure;

inline std::uint32_t crc_of(std::string_view bytes) {
  return crc32(as_bytes(bytes));
}

class Writer {
 public:
  template <class... T>
  Writer& put(T... values) {
    append_be(out, values...);
    return *this;
  }
  Writer& text(std::string_view value);
  Writer& members(const Members& value);

  std::string out;
};

/// Throws Failure(TENON_CORRUPT) at the end of its input.
class Reader {
 public:
  explicit Reader(std::string_view in)
      : in_(in) {}

  template <class... T>
  void get(T&... values) {
    ((values = next<T>()), ...);
  }
  template <class T>
  T next() {
    return load_be<T>(take(sizeof(T)).data());
  }
  std::string_view take(std::size_t bytes);
  /// Control characters become '?': texts of peers end up in the log.
  std::string text();
  Members members();
  std::string_view rest() const { return in_.rest(); }

 private:
  FieldCursor in_;
};

/// Throws Failure(TENON_CORRUPT, complaint) unless the condition holds.
void require(bool condition, const char* complaint);

}  // namespace tenon::raft

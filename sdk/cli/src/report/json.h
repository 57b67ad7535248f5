// Writes JSON for scripts: the writer of tenon::proto with its own buffer and short numbers.
#pragma once

#include "tenon/proto/json.h"

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::app {

/// json.begin_object().field("topic", t).field("n", 3).end_object().text(). Commas are its own
/// business. Thread: one.
class Json {
 public:
  Json& begin_object() { return after(writer_.begin_object()); }
  Json& end_object() { return after(writer_.end_object()); }
  Json& begin_array() { return after(writer_.begin_array()); }
  Json& end_array() { return after(writer_.end_array()); }
  Json& key(std::string_view name) { return after(writer_.key(name)); }

  Json& value(std::string_view text) { return after(writer_.value(text)); }
  Json& value(const char* text) { return value(std::string_view(text)); }
  Json& value(double number);  ///< six digits
  template <std::integral Int>
  Json& value(Int number) {
    return after(writer_.value(number));
  }

  template <class T>
  Json& field(std::string_view name, const T& v) {
    return key(name).value(v);
  }

  proto::JsonWriter& writer() { return writer_; }
  const std::string& text() const { return text_; }

 private:
  Json& after(const proto::JsonWriter& /*written*/) { return *this; }

  std::string text_;
  proto::JsonWriter writer_{text_, {.clean_utf8 = true}};
};

/// A JSON string with quotes. Bytes that are no UTF-8 become U+FFFD.
std::string quote_json(std::string_view text);

}  // namespace tenon::app

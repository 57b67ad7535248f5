// The mirror's state, which is written back as it was read, and the bodies of a source's responses.
#include "pulled.h"
#include "state.h"

#include "tenon/base/check.h"

#include <cstdint>
#include <string>
#include <string_view>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  namespace mirror = tenon::mirror;
  const std::string_view bytes{reinterpret_cast<const char*>(data), size};
  if (const auto state = mirror::decode_state(bytes)) {
    const std::string written = encode(state.value());
    const auto again = mirror::decode_state(written);
    TENON_CHECK(again && encode(again.value()) == written, "written back");
    for (const auto& [name, topic] : state.value().topics) {
      TENON_CHECK(mirror::Patterns{{name}}.match(name), "a name matches itself");
      static_cast<void>(state.value().topic_patterns.match(name));
    }
  }
  if (const auto window = tenon::proto::decode_pop_window(bytes)) {
    TENON_CHECK(encode(window.value()) == bytes, "a window is written back");
  }
  mirror::State told;
  told.delivered.read_levels(bytes);
  told.delivered.read_timer(bytes);
  const auto stored = mirror::decode_state(encode(told));
  TENON_CHECK(stored && stored.value().delivered == told.delivered,
              "the state can hold the progress");
  tenon::proto::Command response{.body = std::string(bytes)};
  response.set("minOffset", "0").set("maxOffset", "9").set("nextBeginOffset", "1");
  if (const auto pulled = mirror::Pulled::from(std::move(response))) {
    std::int64_t last = -1;
    for (const tenon::proto::MessageView& message : pulled.value().messages) {
      const mirror::Mark mark = mirror::mark_of(message);
      TENON_CHECK(mark.offset > last && mark.offset < mirror::kOffsetMax, "offsets ascend");
      TENON_CHECK(mark.sum >= 0 && mark.sum <= mirror::kOffsetMax, "the state can hold it");
      const mirror::Mark inner = mirror::mark_in(message, 0);
      TENON_CHECK(inner.source_ms >= 0 && inner.source_ms <= mirror::kOffsetMax, "and a copy's");
      static_cast<void>(mirror::popping_group(message));
      last = mark.offset;
    }
  }
  return 0;
}

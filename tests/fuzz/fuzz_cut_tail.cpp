// A tail that was cut from a log, the name of its file, and config/lastRun.
#include "log/last_run.h"

#include "tenon/base/check.h"
#include "tenon/proto/cut_tail.h"
#include "tenon/store_tool/tail.h"

#include <cstdint>
#include <span>

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace tenon;
  const auto bytes = std::as_bytes(std::span(data, size));
  if (const auto record = broker::decode_run_record(as_text(bytes))) {
    TENON_CHECK(encode(*record) == as_text(bytes), "written back");
  }
  const auto first = proto::decode_message(bytes);
  const std::uint64_t begin = first ? static_cast<std::uint64_t>(first.value().phys_offset)
                                    : proto::tail_begin(as_text(bytes)).value_or(0);
  proto::walk_tail(bytes, begin, proto::new_messages_in);
  store_tool::Tail(bytes, begin).for_each([](const store_tool::TailMessage& m) {
    TENON_CHECK(!m.topic.empty() && m.topic != proto::kHalfTopic, "no internal record is sent");
  });
  return 0;
}

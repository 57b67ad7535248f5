// What the SDK makes of a broker's response to a pop, and of a handle. The first line is a handle and
// the field startOffsetInfo, the rest is the body. The whole input is also read as an assignment.
#include "consumer/assignment_wire.h"
#include "pop/pop_wire.h"

#include "tenon/base/check.h"

#include <cstddef>
#include <cstdint>
#include <string_view>

using namespace tenon::sdk::detail;

namespace {

void try_handle(std::string_view text) {
  if (const auto handle = PopHandle::parse(text)) {
    const auto again = PopHandle::parse(handle->text());
    TENON_CHECK(again && again->text() == handle->text(), "a handle changed");
    TENON_CHECK(!batch_ack_request("group", {&*handle, 1}).body.empty(), "no acknowledgement");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view in(reinterpret_cast<const char*>(data), size);
  const std::string_view line = in.substr(0, in.find('\n'));
  try_handle(line);
  for (const auto& queue : broker_share_of(in, "Orders").queues) {
    TENON_CHECK(queue.id >= 0 && !queue.broker.empty(), "an assigned queue cannot exist");
  }
  tenon::proto::Command response;
  response.set("startOffsetInfo", line).body = in.substr(std::min(line.size() + 1, in.size()));
  for (const auto& delivery : deliveries_of(std::move(response), "Orders", "broker-a", {})) {
    try_handle(delivery.handle);
  }
  return 0;
}

// Receipt handles, and the requests of POP with the input as their handle and their body.
#include "requests.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"

#include <cstdint>
#include <string>

using namespace tenon;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto handle = pop::parse_handle(text)) {
    std::string again;
    pop::append_handle(again, *handle);
    TENON_CHECK(pop::parse_handle(again) == handle, "the handle has changed");
  }
  proto::CommandView command;
  command.body = as_bytes(text);
  command.fields = {{"consumerGroup", "G"},
                    {"topic", text},
                    {"queueId", "0"},
                    {"offset", "0"},
                    {"extraInfo", text}};
  for (const std::int32_t code : {proto::RequestCode::kAckMessage,
                                  proto::RequestCode::kBatchAckMessage,
                                  proto::RequestCode::kLiteSubscriptionCtl}) {
    command.code = code;
    if (const auto request = pop::parse_request(command); request.has_value()) {
      TENON_CHECK(pop::weight_of(request.value()) > 0, "a request without a weight");
    }
  }
  return 0;
}

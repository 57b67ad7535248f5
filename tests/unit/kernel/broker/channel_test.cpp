#include "client/channel.h"

#include "tenon/proto/sign.h"

#include <doctest/doctest.h>

#include <string>

namespace tenon::broker {
namespace {

std::string channel_frame(const proto::Command& command) {
  std::string frame;
  command.encode(frame);
  return frame;
}

TEST_SUITE("broker/channel") {
  TEST_CASE("a forwarded request keeps its head, its fields and so its signature") {
    for (const auto kind : {proto::HeaderKind::kJson, proto::HeaderKind::kRocketMq}) {
      proto::Command request{.code = 310,
                             .language = proto::Language::kGo,
                             .version = 317,
                             .opaque = -7,
                             .flag = proto::kFlagOneway,
                             .kind = kind,
                             .body = std::string("\0\xff", 2)};
      request.set("i", "KEYS\001\"ü\\\002");
      if (kind == proto::HeaderKind::kJson) {  // in a binary header it means an absent field
        request.set("empty", "");
      }
      proto::sign(request, "key", "secret");
      const auto received = decode_frames(channel_frame(request));
      REQUIRE(received.has_value());
      CHECK(encode_frame(received.value()->commands.at(0)) == channel_frame(request));
    }
  }

  TEST_CASE("256 frames are one read, 257 are too many, and half a frame is an error") {
    const std::string one = channel_frame({.code = 15});
    std::string bytes;
    for (std::size_t i = 0; i < Frames::kMax; ++i) {
      bytes += one;
    }
    CHECK(decode_frames(bytes).value()->commands.size() == 256);
    CHECK(decode_frames(bytes + one).error().code == Errc::kLimit);
    for (std::size_t size = 1; size < one.size(); ++size) {
      CHECK(decode_frames(one + one.substr(0, size)).error().code == Errc::kInvalid);
    }
  }
}

}  // namespace
}  // namespace tenon::broker

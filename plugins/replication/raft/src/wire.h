// The bytes on the Raft port. A connection carries messages one way and begins with a hello; the
// only frame that ever comes back is a rejection, before the connection is closed.
//
//   head     magic "RQRF" 4, version of the head 1, type 1, speaks 1, wire 1, bytes of fields 4,
//            bytes of payload 4, CRC-32 of the fields 4, CRC-32 of the head so far 4
//   fields   by type, big-endian
//   payload  the bytes of the entries, or metadata; their CRC-32s are among the fields
//
// A message says which version of the wire its sender speaks and in which one it is written, both
// less one. Hellos and rejections have zeros there, so that every release can read them.
//
// All messages are sent in wire 3. A node of 1.5.0 speaks it, but invites in wire 2, and writes wire 1
// until it has heard its peer. Its report is then a short *greeting*, and no message has `force`.
//
// Decoders throw Failure(TENON_CORRUPT) with the reason. They check all that the library would
// panic on and that can be seen in one message.
#pragma once

#include "message.h"

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace tenon::raft::wire {

inline constexpr std::uint8_t kVersion = 3;
inline constexpr std::size_t kHeadBytes = 24;
inline constexpr std::uint32_t kMaxFieldBytes = 1U << 20;
inline constexpr std::uint32_t kMaxPayloadBytes = 1U << 30;

struct Head {
  Type type = Type::kHello;
  std::uint8_t speaks = 1, wire = 1;
  std::uint32_t field_bytes = 0, payload_bytes = 0, field_crc = 0;
  std::size_t body_bytes() const { return std::size_t{field_bytes} + payload_bytes; }
};

struct Hello {
  std::string cluster, broker_name;
  NodeId from = 0, to = 0;
  std::uint64_t segment_bytes = 0;
  bool bulk = false;
  bool access_control = false;  ///< of the sender
};

/// Head and fields; the message's payload follows them.
std::string encode(const Message& message);
std::string encode(const Hello& hello);
std::string encode_rejection(std::string_view reason);

Head decode_head(std::string_view bytes);
/// `from` and `to` are those of the connection and stay 0.
Message decode_message(const Head& head, const Bytes& body);
Hello decode_hello(const Head& head, std::string_view body);
std::string decode_rejection(const Head& head, std::string_view body);

}  // namespace tenon::raft::wire

// The Raft port and the side files. Checksums are repaired first, so that mutations reach the fields.
#include "codec.h"
#include "entry_index.h"
#include "model_disk.h"
#include "state_files.h"
#include "wire.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <string>

namespace {

using namespace tenon::raft;

template <class Decode>
void attempt(Decode decode) {
  try {
    decode();
  } catch (const Failure&) {
    return;  // rejected with a reason
  }
}

/// Type 1, bytes of payload 1, body. The top bit of the type picks the latest wire.
void frames(std::string_view input) {
  attempt([&] { wire::decode_head(input); });
  const Bytes body = Bytes::of(std::string(input.substr(2)));
  const auto first = static_cast<std::uint8_t>(input[0]);
  wire::Head head{.type = static_cast<Type>(first % 128)};
  head.speaks = wire::kVersion;
  head.wire = first < 128 ? std::uint8_t{1} : wire::kVersion;
  head.payload_bytes = static_cast<std::uint32_t>(
      std::min<std::size_t>(static_cast<std::uint8_t>(input[1]), body.view.size()));
  head.field_bytes = static_cast<std::uint32_t>(body.view.size()) - head.payload_bytes;
  head.field_crc = crc_of(body.view.substr(0, head.field_bytes));
  attempt([&] { wire::decode_hello(head, body.view); });
  attempt([&] { wire::decode_rejection(head, body.view); });
  std::string frame;
  attempt([&] {
    const Message message = wire::decode_message(head, body);
    frame = wire::encode(message).append(message.payload.view);
  });
  if (!frame.empty()) {
    const Message again =
        wire::decode_message(wire::decode_head(frame), Bytes::of(frame.substr(wire::kHeadBytes)));
    if (wire::encode(again).append(again.payload.view) != frame) {
      std::abort();
    }
  }
}

void side_files(std::string_view input) {
  attempt([&] { NodeState::decode(input); });
  attempt([&] { AppliedState::decode(input); });
  sim::Hazards hazards;
  sim::ModelFiles files(hazards);
  files.create("state", input);
  attempt([&] { SlotFile(files, "state", 64).load(); });
  // The value under a right checksum.
  tenon::raft::Writer record;
  record.put(std::uint32_t{0x52515253}, std::uint32_t{1}, std::uint64_t{1});
  record.put(static_cast<std::uint32_t>(input.size())).out += input;
  record.put(crc_of(record.out));
  files.create(Acknowledged::kFile, record.out);
  files.create("checkpoint", record.out);
  attempt([&] { Acknowledged::load(files); });
  attempt([&] { Checkpoint::load(files); });

  const EntryIndex::Options options{1024, 4, 0, true};
  EntryIndex(files, options).restart(1, 1, 0);
  std::string& index = files.files["00000000000000000000.index"].cached;
  for (std::uint64_t i = 2; input.size() >= 36; ++i, input.remove_prefix(36)) {
    Writer checked;
    checked.out = index.substr(index.size() - 4);
    checked.put(i).out += input.substr(0, 36);
    index.append(input.substr(0, 36)).append(Writer().put(crc_of(checked.out)).out);
  }
  attempt([&] {
    EntryIndex(files, options).recover(1, [&](const StoredEntry& entry) {
      return entry.in_log() || entry.read_body(files).has_value();
    });
  });
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input(reinterpret_cast<const char*>(data), size);
  if (size >= 2) {
    frames(input);
  }
  side_files(input);
  return 0;
}

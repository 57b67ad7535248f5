#include "address.h"
#include "codec.h"
#include "entry_index.h"
#include "model_disk.h"
#include "state_files.h"
#include "wire.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace tenon::raft::sim {
namespace {

Message sample_append() {
  Message m;
  m.type = Type::kAppend;
  m.group = 11;
  m.from_disk = 12;
  m.term = 3;
  m.log_term = 2;
  m.index = 40;
  m.entries = {{41, 2, 1000, 8, crc_of("12345678"), Kind::kData, 0},
               {42, 3, 1008, 16, 0, Kind::kFiller, 0},
               {43, 3, 0, 2, crc_of("ab"), Kind::kChange, 0}};
  m.payload = Bytes::of("12345678ab");
  return m;
}

std::string frame_of(const Message& m) {
  return wire::encode(m).append(m.payload.view);
}

Message decode_frame(const std::string& frame) {
  const wire::Head head = wire::decode_head(frame);
  return wire::decode_message(head, Bytes::of(frame.substr(wire::kHeadBytes)));
}

/// Decodes the fields that all messages have, followed by `more`, under a head with these versions.
Message decode_fields(wire::Head head, const std::string& more = {}) {
  Message heartbeat;
  heartbeat.type = Type::kHeartbeat;
  heartbeat.group = heartbeat.from_disk = heartbeat.term = 1;
  const std::string fields = frame_of(heartbeat).substr(wire::kHeadBytes) + more;
  head.field_bytes = static_cast<std::uint32_t>(fields.size());
  head.field_crc = crc_of(fields);
  return wire::decode_message(head, Bytes::of(fields));
}

TEST_SUITE("raft/formats") {
  TEST_CASE("an append survives the wire, and no flipped bit or lost byte does") {
    const std::string frame = frame_of(sample_append());
    const Message decoded = decode_frame(frame);
    REQUIRE(decoded.entries.size() == 3);
    CHECK(decoded.entries[2].index == 43);
    CHECK(frame_of(decoded) == frame);
    for (std::size_t i = 0; i < frame.size(); ++i) {
      std::string damaged = frame;
      damaged[i] ^= 0x10;
      CHECK_THROWS_AS(decode_frame(damaged), Failure);
      CHECK_THROWS_AS(decode_frame(frame.substr(0, i)), Failure);
    }
  }

  TEST_CASE("well-formed nonsense does not reach the library") {
    Message m = sample_append();
    SUBCASE("a proposal") {
      m.type = static_cast<Type>(2);
    }
    SUBCASE("term 0") {
      m.term = 0;
    }
    SUBCASE("an entry from the future") {
      m.entries[2].term = 4;
    }
    SUBCASE("falling terms") {
      m.entries[2].term = 2;
    }
    SUBCASE("a gap") {
      m.entries[1].start = 1009;
    }
    SUBCASE("an index that would overflow") {
      m.index = UINT64_MAX;
    }
    SUBCASE("a member change without a node") {
      m.entries[2].kind = Kind::kRemove;
    }
    SUBCASE("a base without members") {
      m.type = Type::kBase;
    }
    CHECK_THROWS_AS(decode_frame(frame_of(m)), Failure);
  }

  TEST_CASE("what a node of 1.5.0 writes before it has heard its peer is read") {
    Writer fields;
    fields.text("raft:1").text("broker:1");
    fields.put(std::uint64_t{7}, std::uint64_t{8}, std::uint64_t{9}, std::uint8_t{1});
    fields.put(std::uint16_t{1}).text("filter.type");
    const Message m = decode_fields({.type = Type::kReport, .speaks = 3, .wire = 1}, fields.out);
    CHECK(m.report.is_greeting());
    CHECK(m.report.last_term == 9);
    CHECK(m.capabilities == std::vector<std::string>{"filter.type"});
    CHECK_FALSE(decode_frame(frame_of(m)).report.is_greeting());
    CHECK_FALSE(decode_fields({.type = Type::kTimeoutNow, .speaks = 3, .wire = 1}).force);
    CHECK_NOTHROW(decode_fields({.type = Type::kInvitation, .speaks = 3, .wire = 2}));
  }

  TEST_CASE("a node that lacks this wire is rejected, and one that has a later wire too is not") {
    CHECK_THROWS_WITH(decode_fields({.type = Type::kHeartbeat, .speaks = 2, .wire = 2}),
                      doctest::Contains("release is too old"));
    CHECK_NOTHROW(decode_fields({.type = Type::kHeartbeat, .speaks = 4, .wire = 3}));

    std::string head = frame_of(sample_append()).substr(0, wire::kHeadBytes - 4);
    head[6] = head[7] = wire::kVersion;  // the next version, less one
    CHECK_THROWS_WITH(wire::decode_head(head + Writer().put(crc_of(head)).out),
                      "it speaks another version of the Raft protocol");
  }

  TEST_CASE("a torn write leaves the previous value; two damaged slots are an error") {
    Hazards hazards;
    ModelFiles files(hazards);
    SlotFile file(files, "state", 64);
    CHECK_FALSE(file.load().has_value());
    for (const char* value : {"one", "two", "three"}) {
      file.save(value);
    }
    CHECK(SlotFile(files, "state", 64).load().value_or("") == "three");
    files.files["state"].cached[21] ^= 1;
    CHECK(SlotFile(files, "state", 64).load().value_or("") == "two");
    files.files["state"].cached[64 + 21] ^= 1;
    CHECK_THROWS_WITH(SlotFile(files, "state", 64).load(),
                      "the Raft file 'state' is damaged; keep its store and replace this node");
  }

  TEST_CASE("what a start reads after a failed write is on the disk afterwards") {
    bool reclaims = false;
    SUBCASE("the page cache keeps it") {}
    SUBCASE("the page cache drops it once it was read") {
      reclaims = true;
    }
    Hazards hazards;
    ModelFiles files(hazards);
    SlotFile state(files, "state", 64);
    state.save("no vote");
    state.write("vote");
    const EntryIndex::Options options{1024, 4, 0, true};
    EntryIndex written(files, options);
    written.restart(1, 1, 0);
    written.append({2, 1, 0, 2, crc_of("ab"), Kind::kChange, 0}, "ab");
    written.append({3, 1, 0, 1024, 0, Kind::kFiller, 0}, {});
    written.append({4, 1, 0, 2, crc_of("cd"), Kind::kChange, 0}, "cd");
    for (const std::string& name : files.list()) {
      hazards.calls_to_live = 1;
      CHECK_THROWS_AS(files.sync(name), Death);
    }
    Dice dice(1);
    for (int start = 0; start < 2; ++start) {
      CHECK(SlotFile(files, "state", 64).load().value_or("") == "vote");
      EntryIndex index(files, options);
      index.recover(1, [&](const StoredEntry& e) {
        const bool intact = e.in_log() || e.read_body(files).has_value();
        if (reclaims && e.index == 4) {
          for (const std::string& name : files.list()) {
            files.evict(name, 0, std::string::npos);
          }
        }
        return intact;
      });
      CHECK(index.last() == 4);
      for (const std::string& name : index.take_dirty()) {
        files.sync(name);
      }
      files.cut_power(dice);
    }
  }

  TEST_CASE("files of a later version are refused") {
    Hazards hazards;
    ModelFiles files(hazards);
    Writer slot;
    slot.put(std::uint32_t{0x52515253}, std::uint32_t{2}, std::uint64_t{0}, std::uint32_t{0});
    files.create("state", slot.put(crc_of(slot.out)).out);
    CHECK_THROWS_WITH(SlotFile(files, "state", 64).load(),
                      "the Raft file 'state' has version 2, and this release reads version 1");

    EntryIndex(files, {1024, 4, 0, true}).restart(1, 1, 0);
    std::string& head = files.files["00000000000000000000.index"].cached;
    head[7] = 2;
    head.replace(36, 4, Writer().put(crc_of(head.substr(0, 36))).out);
    CHECK_THROWS_WITH(EntryIndex(files, {1024, 4, 0, true}).recover(1, {}),
                      "the Raft file '00000000000000000000.index' has version 2, and this release "
                      "reads version 1");

    CHECK_THROWS_WITH(NodeState::decode(NodeState{.format = 3}.encode()),
                      "the Raft files have format 3, and this release reads 1 to 2");
  }

  TEST_CASE("addresses") {
    CHECK(parse_address("raft-1.example:40911").value_or(tenon::HostPort{}).port == 40911);
    CHECK(parse_address("[::1]:1").value_or(tenon::HostPort{}).host == "::1");
    for (const char* bad :
         {"", "host", ":1", "host:", "host:0", "host:65536", "host:1x", "::1:5", "a b:1", "[]:1"}) {
      CHECK_FALSE_MESSAGE(parse_address(bad).has_value(), std::string(bad));
    }
  }
}

}  // namespace
}  // namespace tenon::raft::sim

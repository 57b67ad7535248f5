// Records that name their queue offset. A queue file has 10 entries here, so a gap may be 100 wide.
#include "contract_node.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <vector>

namespace tenon::test::contract {
namespace {

using Offsets = std::vector<std::int64_t>;
using Statuses = std::vector<tenon_status>;
constexpr std::uint32_t kExactly = TENON_RECORD_AT_OFFSET;
constexpr std::uint32_t kAfterGap = kExactly | TENON_RECORD_AFTER_GAP;
constexpr std::int64_t kHigh = 900'000'003;

/// One call. @param too_long  the index of a record that cannot be stored
Statuses put_at(Node& node, const Offsets& offsets, std::uint32_t flags, int too_long = -1) {
  const Message sound{.topic = "T", .body = "b", .flags = flags};
  const Message unsound{.topic = "T", .body = std::string(2 * kFile, 'b'), .flags = flags};
  std::vector<std::uint64_t> wanted(offsets.begin(), offsets.end());
  std::vector<tenon_record> records;
  for (std::uint64_t& offset : wanted) {
    records.push_back(to_record(std::ssize(records) == too_long ? unsound : sound));
    records.back().inner_phys = &offset;
  }
  std::vector<tenon_append_result> results(records.size());
  REQUIRE(node.call(&tenon_storage::append,
                    records.data(),
                    sizeof(tenon_record),
                    records.size(),
                    results.data(),
                    sizeof(tenon_append_result),
                    nullptr) == TENON_OK);
  Statuses statuses;
  for (std::size_t i = 0; i < results.size(); ++i) {
    CHECK((results[i].status < 0 || results[i].queue_offset == offsets[i]));
    statuses.push_back(results[i].status);
  }
  return statuses;
}

Offsets offsets_in(Node& node) {
  const auto [min, max] = node.range();
  Offsets found;
  for (std::int64_t at = min, next = 0; at < max; at = next) {
    tenon_index_entry entry{};
    std::size_t n = 0;
    Held held;
    const tenon_status status = node.call(&tenon_storage::index_read,
                                          node.store->queue("T", 0, false),
                                          at,
                                          &entry,
                                          sizeof entry,
                                          1ul,
                                          &n,
                                          &next,
                                          &held.hold);
    REQUIRE((status == TENON_OK || status == TENON_GAP));
    REQUIRE(next > at);
    if (status == TENON_OK) {
      found.push_back(at);
    }
  }
  return found;
}

void check_everywhere(Node& master, const Offsets& expected) {
  Node replica(kFileStore);
  replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
  replica.follow(master);
  for (Node* node : {&master, &replica}) {
    node->always([&] {
      CHECK(node->range() == Range{expected.front(), expected.back() + 1});
      CHECK(offsets_in(*node) == expected);
    });
    node->put(1);
    CHECK(node->last_offset == expected.back() + 1);
  }
}

}  // namespace

TEST_SUITE("store/at-offset") {
  TEST_CASE("a record gets its offset or none, and nothing passes one that has failed") {
    for (const StorePlugin& plugin :
         {kFileStore, StorePlugin{&tenon_entry_store_memory, "tenon.store.memory"}}) {
      Node node(plugin);
      CHECK((node.store->table().caps & TENON_STORAGE_AT_OFFSET) != 0);
      CHECK(put_at(node, {5}, kExactly) == Statuses{TENON_CONFLICT});
      CHECK(put_at(node, {-1}, kAfterGap) == Statuses{TENON_INVALID});
      CHECK(put_at(node, {kHigh}, kAfterGap, 0)[0] < 0);
      CHECK(put_at(node, {5}, kAfterGap) == Statuses{TENON_OK});
      CHECK(put_at(node, {5}, kAfterGap) == Statuses{TENON_CONFLICT});
      const Statuses statuses = put_at(node, {6, 7, 8, 9, 10}, kExactly, 1);
      CHECK(statuses[0] == TENON_OK);
      CHECK(Statuses(statuses.begin() + 2, statuses.end()) == Statuses(3, TENON_CONFLICT));
      CHECK(put_at(node, {7 + 101}, kAfterGap) == Statuses{TENON_LIMIT});
      CHECK(offsets_in(node) == Offsets{5, 6});
    }
  }

  TEST_CASE("a replica and a recovery derive the same queue after gaps") {
    Node master(kFileStore);
    const Offsets offsets{0, 1, 3, 104, 105, 206};
    CHECK(put_at(master, offsets, kAfterGap) == Statuses(6, TENON_OK));
    check_everywhere(master, offsets);
  }

  TEST_CASE("a replica and a recovery derive the same queue from a high first offset") {
    Node master(kFileStore);
    const Offsets offsets{kHigh, kHigh + 1, kHigh + 50};
    CHECK(put_at(master, offsets, kAfterGap) == Statuses(3, TENON_OK));
    check_everywhere(master, offsets);
  }

  TEST_CASE("a gap goes when its record is cut off") {
    Node node(kFileStore);
    node.put(2);
    const std::uint64_t end = node.end();
    CHECK(put_at(node, {60}, kAfterGap) == Statuses{TENON_OK});
    node.settle();
    REQUIRE(
        node.call(&tenon_storage::truncate, end, std::uint32_t{TENON_TRUNCATE_ERASE}, nullptr) ==
        TENON_OK);
    check_everywhere(node, {0, 1});
  }
}

}  // namespace tenon::test::contract

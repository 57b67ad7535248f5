// The queues follow from the log alone: its deletion records, and the LMQs that its records name.
#include "contract_node.h"

#include "tenon/plugin/deletion_record.hpp"
#include "tenon/store_format/manifest.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

namespace tenon::test::contract {
namespace {

using Kind = plugin::Deletion::Kind;

/// @return its position
std::uint64_t put_deletions(Node& node, const std::vector<plugin::Deletion>& deletions) {
  Message m;
  m.topic = plugin::kDeletionsTopic;
  m.queue_id = deletions.front().kind < Kind::kEarlierTopic ? plugin::kDeletionsQueue
                                                            : plugin::kEarlierDeletionsQueue;
  m.flags = TENON_RECORD_DELETIONS;
  m.body = plugin::kDeletionsHead;
  for (const plugin::Deletion& deletion : deletions) {
    plugin::append_deletion(m.body, deletion);
  }
  const tenon_append_result result = node.store->append(m);
  REQUIRE(result.status == TENON_OK);
  node.settle();
  return result.phys;
}

Positions put_in_lmq(Node& node, int count, const std::string& name) {
  return node.put(count, "P", 0, properties_of({{"INNER_MULTI_DISPATCH", name}}));
}

/// A replica that takes every offset 0 in a used queue for damage.
void tell_all(Node& replica) {
  replica.before_recovery = [&replica] {
    replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
    replica.call(&tenon_storage::set_deletions_told, 0ul, TENON_NO_LIMIT);
  };
  replica.before_recovery();
}

template <class Check>
void also_from_the_log_alone(Node& node, const Check& check) {
  node.always(check);
  node.close(Reopen::kRebuild);
  for (const char* name : {"manifest", "checkpoint", "queue_origins"}) {
    fs::remove(node.root->path() / name);
  }
  node.open();
  check();
}

std::uint64_t deleted_at(Node& node, const std::string& topic) {
  std::uint64_t phys = 1;
  REQUIRE(node.call(&tenon_storage::deleted_at, str_of(topic), &phys) == TENON_OK);
  return phys;
}

std::string misplaced(Node& node) {
  std::string value;
  const auto put = [](void* ctx, const tenon_kv* kv, std::size_t) noexcept {
    if (std::string_view(kv->key.ptr, kv->key.len) == "storeMisplacedRecords") {
      static_cast<std::string*>(ctx)->assign(kv->value.ptr, kv->value.len);
    }
  };
  const tenon_sink sink{sizeof sink, 0, &value, put};
  node.store->table().stats(node.store->self(), &sink);
  return value;
}

}  // namespace

TEST_SUITE("store/deletion-records") {
  TEST_CASE("a record empties all queues of its topic, on the master and on a replica") {
    Node master(kFileStore);
    Node replica(kFileStore);
    tell_all(replica);
    master.put(7);
    master.put(3, "T", 1);
    put_in_lmq(master, 4, "%LMQ%a");
    const Positions kept = put_in_lmq(master, 2, "%LMQ%b");
    const std::uint64_t at = put_deletions(master, {{Kind::kTopic, "T"}, {Kind::kLmq, "%LMQ%a"}});
    const Positions again = master.put(2);
    CHECK(master.last_offset == 1);
    const Positions again_in_lmq = put_in_lmq(master, 1, "%LMQ%a");
    replica.follow(master);
    for (Node* node : {&master, &replica}) {
      also_from_the_log_alone(*node, [&] {
        CHECK(node->served() == again);
        CHECK(node->found() == again);
        CHECK(node->served("T", 1).empty());
        CHECK(node->served("%LMQ%a") == again_in_lmq);
        CHECK(node->served("%LMQ%b") == kept);
        CHECK(deleted_at(*node, "T") == at);
        CHECK(deleted_at(*node, "P") == 0);
      });
    }
  }

  TEST_CASE("a record of an earlier deletion heals a replica that has missed it") {
    Node master(kFileStore);
    Node replica(kFileStore);
    tell_all(replica);
    const Positions old = master.put(7);
    master.put(3, "T", 1);
    const Positions kept = put_in_lmq(master, 2, "%LMQ%a");
    put_in_lmq(master, 4, "%LMQ%b");
    put_in_lmq(master, 1, "%LMQ%c");
    const Positions kept_too = put_in_lmq(master, 1, "%LMQ%d");
    const std::uint64_t at = master.end();
    for (const char* name : {"T", "%LMQ%b", "%LMQ%c"}) {
      REQUIRE(master.drop(name, at) == TENON_OK);
    }
    const Positions again = master.put(3);
    const Positions again_in_lmq = put_in_lmq(master, 2, "%LMQ%b");
    replica.follow(master);
    REQUIRE(replica.served() == old);
    CHECK(misplaced(replica) == "3");
    put_deletions(master,
                  {{Kind::kEarlierTopic, "T", at}, {Kind::kEarlierLmqs, "%LMQ%a,%LMQ%d", at}});
    replica.follow(master);
    replica.settle();
    CHECK(misplaced(replica) == "0");
    also_from_the_log_alone(replica, [&] {
      CHECK(replica.served() == again);
      CHECK(replica.served("T", 1).empty());
      CHECK(replica.served("%LMQ%a") == kept);
      CHECK(replica.served("%LMQ%b") == again_in_lmq);
      CHECK(replica.served("%LMQ%c").empty());
      CHECK(replica.served("%LMQ%d") == kept_too);
    });
    replica.put(1);
    CHECK(replica.last_offset == 3);
  }

  TEST_CASE("a cut of the log takes back the deletions behind it, and no others") {
    Node n(kFileStore);
    n.put(2);
    const std::uint64_t first = put_deletions(n, {{Kind::kTopic, "T"}});
    const Positions second_life = n.put(5);
    const Positions in_lmq = put_in_lmq(n, 3, "%LMQ%a");
    const std::uint64_t cut = put_deletions(n, {{Kind::kTopic, "T"}, {Kind::kLmq, "%LMQ%a"}});
    n.put(1);
    REQUIRE(n.call(&tenon_storage::truncate, cut, 1u, nullptr) == TENON_OK);
    also_from_the_log_alone(n, [&] {
      CHECK(n.served() == second_life);
      CHECK(n.served("%LMQ%a") == in_lmq);
      CHECK(deleted_at(n, "T") == first);
    });
    n.put(1);
    CHECK(n.last_offset == 5);
  }

  TEST_CASE("a record of a later release deletes nothing, and says so") {
    Node n(kFileStore);
    const Positions put = n.put(2);
    Message m;
    m.topic = plugin::kDeletionsTopic;
    m.flags = TENON_RECORD_DELETIONS;
    m.body = "TNDL\x02";
    plugin::append_deletion(m.body, {Kind::kTopic, "T"});
    REQUIRE(n.store->append(m).status == TENON_OK);
    CHECK(n.served() == put);
    CHECK(n.host->log_text().find("of a later release") != std::string::npos);
  }

  TEST_CASE("a replicated store makes up once for LMQs that it has left out") {
    Node master(kFileStore);
    const Positions put = put_in_lmq(master, 4, "%LMQ%a");
    // As a release without multi_dispatch has left it: the manifest knows no LMQ.
    master.close(Reopen::kStop);
    fs::remove_all(master.root->path() / "consumequeue" / "%LMQ%a");
    const fs::path manifest = master.root->path() / "manifest";
    std::ifstream in(manifest, std::ios::binary);
    auto parsed = store_format::parse_manifest(std::string(std::istreambuf_iterator<char>(in), {}));
    REQUIRE(parsed.has_value());
    std::erase_if(parsed.value().queues, [](const auto& one) { return one.topic == "%LMQ%a"; });
    std::ofstream(manifest, std::ios::binary) << encode_manifest(parsed.value());
    master.open();
    REQUIRE(master.served("%LMQ%a").empty());
    tell_all(master);
    master.reopen(Reopen::kStop);
    CHECK(master.served("%LMQ%a") == put);
    CHECK(master.host->log_text().find("reading the log once") != std::string::npos);
    master.reopen(Reopen::kStop);
    CHECK(master.host->log_text().find("reading the log once") == std::string::npos);
  }
}

}  // namespace tenon::test::contract

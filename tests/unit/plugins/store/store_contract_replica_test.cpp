// What tenon/abi/storage.h promises to a replica: deletions, seeds and copied logs.
#include "../../../../plugins/storage/file/src/base/io.h"
#include "../../../support/fault_disk.h"
#include "../../../support/seed.h"
#include "../../../support/wait_until.h"
#include "contract_node.h"

#include <doctest/doctest.h>

#include <atomic>
#include <cerrno>
#include <chrono>
#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

namespace tenon::test::contract {

TEST_SUITE("store/contract/replica") {
  TEST_CASE("a crash between the record of a deletion and the removal of its queues") {
    Node n(kFileStore);
    n.put(30);
    const TempFolder saved;
    fs::copy(n.root->path() / "consumequeue", saved.path(), fs::copy_options::recursive);
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    n.close(Reopen::kCrash);
    fs::copy(saved.path(), n.root->path() / "consumequeue", fs::copy_options::recursive);
    n.open();
    CHECK(n.store->queue("T", 0) == 0);
    CHECK_FALSE(fs::exists(n.root->path() / "consumequeue/T"));
  }

  TEST_CASE("a deletion follows a log that got shorter") {
    Node n(kFileStore);
    const Positions old = n.put(5);
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    SUBCASE("by a cut") {
      REQUIRE(n.call(&tenon_storage::truncate, old[2], 1u, nullptr) == TENON_OK);
    }
    SUBCASE("by a power cut") {
      n.close(Reopen::kCrash);
      std::fstream log(n.root->path() / "commitlog/00000000000000000000",
                       std::ios::in | std::ios::out | std::ios::binary);
      log.seekp(static_cast<std::streamoff>(old[2]))
          << std::string(3 * kMessage, '\0') << std::flush;
      n.open();
    }
    const Positions again = n.put(2);
    REQUIRE(again[0] == old[2]);
    n.always([&] {
      CHECK(n.dropped() == Listed{{"T/0", static_cast<std::int64_t>(old[2])}});
      CHECK(n.served() == again);
      CHECK(n.found() == again);
    });
  }

  TEST_CASE("a damaged entry costs no other one, and a later version is refused") {
    Node n(kFileStore);
    n.put(1);
    for (const char* topic : {"A", "B", "T"}) {
      REQUIRE(n.drop(topic, n.end()) == TENON_OK);
    }
    n.close(Reopen::kStop);
    const auto overwrite = [&](std::streamoff at, char byte) {
      std::fstream(n.root->path() / "queue_origins",
                   std::ios::in | std::ios::out | std::ios::binary)
          .seekp(at)
          .put(byte);
    };
    overwrite(8 + 26 + 24, 9);
    fs::remove(n.root->path() / "manifest");  // has a copy
    n.open();
    CHECK(n.dropped() == Listed{{"A/0", kMessage}, {"T/0", kMessage}});
    CHECK(n.host->log_text().find("queue_origins are no valid entry") != std::string::npos);
    n.store->stop();
    overwrite(7, 2);
    CHECK(n.store->recover() == TENON_INCOMPATIBLE);
    CHECK(n.store->error().find("queue_origins cannot be used: it has version 2") !=
          std::string::npos);
  }

  TEST_CASE("a late replica goes on where the master's queues stand") {
    Node master(kFileStore);
    master.put(20, "Idle", 3, into_light("%LMQ%a"));
    master.put(kPerFile);
    master.put(2, "New");
    const Listed starts = master.queues_from(kFile);
    const std::int64_t first = master.queues_from(kFile).at("T/0");
    CHECK(first > 0);
    CHECK(master.served()[static_cast<std::size_t>(first)] == kFile);
    CHECK(starts == Listed{{"%LMQ%a/0", 20}, {"Idle/3", 20}, {"T/0", first}});

    Node replica(kFileStore);
    replica.put(3, "Stale");
    REQUIRE(replica.drop("Gone", replica.end()) == TENON_OK);
    const tenon_queue stale = replica.store->queue("Stale", 0);
    REQUIRE(replica.call(&tenon_storage::reset, kFile, nullptr) == TENON_OK);
    CHECK(replica.store->queue("Stale", 0) == stale);
    CHECK(replica.seed("Idle", 3, 20) == TENON_OK);
    CHECK(replica.seed("Idle", 3, 20) == TENON_UNCHANGED);
    CHECK(replica.seed("%LMQ%a", 0, 20) == TENON_OK);
    CHECK(replica.seed("T", 0, first) == TENON_OK);
    CHECK(replica.seed("T", 0, -1) == TENON_INVALID);
    replica.flush();
    const auto idle_queues = [&] {
      CHECK(replica.range("Idle", 3) == Range{20, 20});
      CHECK(replica.range("%LMQ%a") == Range{20, 20});
      CHECK(replica.range("Stale") == Range{0, 0});
      CHECK(replica.found("Stale").empty());
      CHECK(replica.dropped().empty());
    };
    replica.always(idle_queues);
    replica.follow(master);
    CHECK(replica.range() == Range{first, kPerFile});
    CHECK(replica.seed("T", 0, 99) == TENON_UNCHANGED);
    CHECK(replica.queues_from(kFile) == starts);

    master.put(2 * kPerFile);
    replica.follow(master);
    replica.expire();
    replica.always(idle_queues);
    REQUIRE(replica.call(&tenon_storage::rebuild_counters, nullptr) == TENON_OK);
    const Positions next = replica.put(1, "Idle", 3, into_light("%LMQ%a"));
    replica.always([&] {
      CHECK(replica.range("Idle", 3) == Range{20, 21});
      CHECK(replica.range("%LMQ%a") == Range{20, 21});
      CHECK(replica.served("%LMQ%a") == next);
    });
    REQUIRE(replica.call(&tenon_storage::truncate, next[0], 1u, nullptr) == TENON_OK);
    replica.always(idle_queues);
  }

  TEST_CASE("a batch queue keeps its seed") {
    Node n(kFileStore);
    n.close(Reopen::kStop);
    fs::create_directories(n.root->path() / "config");
    std::ofstream(n.root->path() / "config/topics.json")
        << R"({"topicConfigTable":{"T":{"attributes":{"queue.type":"BatchCQ"}}}})";
    n.open();
    REQUIRE(n.seed("T", 0, 77) == TENON_OK);
    n.flush();
    n.always([&] { CHECK(n.range() == Range{77, 77}); });
    const Positions put = n.put(2);
    CHECK(fs::exists(n.root->path() / "batchconsumequeue/T/0"));
    n.always([&] {
      CHECK(n.range() == Range{77, 79});
      CHECK(n.served() == put);
    });
    REQUIRE(n.call(&tenon_storage::truncate, std::uint64_t{0}, 1u, nullptr) == TENON_OK);
    n.always([&] { CHECK(n.range() == Range{77, 77}); });
  }

  TEST_CASE("a queue offset that starts again in a copied log begins the queue anew") {
    Node master(kFileStore);
    Node replica(kFileStore);
    master.put(30, "T", 0, into_light("%LMQ%a"));
    const Positions other = master.put(2, "Other");
    replica.follow(master);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    REQUIRE(master.drop("%LMQ%a", master.end()) == TENON_OK);
    const Positions again = master.put(3, "T", 0, into_light("%LMQ%a"));
    bool light = true;
    SUBCASE("while it runs") {
      replica.follow(master);
    }
    SUBCASE("in its recovery") {
      replica.call(&tenon_storage::set_visible_limit, replica.end());
      replica.follow(master);
      replica.before_recovery = [&] {
        replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
      };
      replica.reopen(Reopen::kCrash);
      replica.before_recovery = nullptr;
    }
    SUBCASE("in the recovery of a log that has no record of the deletion") {
      replica.follow(master);
      replica.close(Reopen::kRebuild);
      fs::remove(replica.root->path() / "queue_origins");
      replica.open();
      light = false;
    }
    replica.always([&] {
      CHECK(replica.range() == Range{0, 3});
      CHECK(replica.served() == again);
      CHECK(replica.found() == again);
      CHECK(replica.served("Other") == other);
      CHECK((!light || replica.served("%LMQ%a") == again));
    });
    replica.put(1);
    CHECK(replica.last_offset == 3);
  }

  TEST_CASE("offset 0 in a copied log drops nothing before the master's deletions are known") {
    Node master(kFileStore);
    Node replica(kFileStore);
    const auto tell = [&](std::uint64_t from, std::uint64_t to) {
      REQUIRE(replica.call(&tenon_storage::set_deletions_told, from, to) == TENON_OK);
    };
    replica.before_recovery = [&] {
      replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
      tell(0, 0);
    };
    replica.before_recovery();
    Positions expected = master.put(5);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    const Positions again = master.put(2);
    const Positions other = master.put(1, "Other");
    replica.follow(master);
    for (const Reopen how : {Reopen::kCrash, Reopen::kStop, Reopen::kCrash}) {
      CHECK(replica.store->log().dispatched == again[0]);
      CHECK(replica.store->bounds("T", 0).max == 5);
      CHECK(replica.store->log().health == 0);
      replica.reopen(how);
    }
    SUBCASE("there was one") {
      REQUIRE(replica.drop("T", again[0]) == TENON_OK);
      expected = again;
    }
    SUBCASE("none is recorded that far back") {
      tell(master.end(), 0);
      expected = again;
    }
    SUBCASE("there was none") {
      tell(0, master.end());
      replica.settle();
      CHECK(replica.host->log_text().find("had a damaged queue") != std::string::npos);
    }
    for (const Reopen how : {Reopen::kCrash, Reopen::kStop, Reopen::kCrash}) {
      CHECK(replica.served() == expected);
      CHECK(replica.served("Other") == other);
      replica.reopen(how);
    }
    for (const bool with_manifest : {true, false}) {
      for (const Reopen how : kReopenings) {
        CAPTURE(with_manifest);
        CAPTURE(how);
        replica.close(how);
        if (!with_manifest) {
          fs::remove(replica.root->path() / "manifest");
        }
        replica.open();
        CHECK(replica.served() == expected);
      }
    }
  }

  TEST_CASE("a reused offset 0 is forgotten with its record") {
    Node master(kFileStore);
    Node replica(kFileStore);
    replica.call(&tenon_storage::set_role, std::uint32_t{TENON_ROLE_REPLICA});
    const Positions first = master.put(5);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    const Positions again = master.put(2);
    REQUIRE(replica.call(&tenon_storage::set_deletions_told, 0ul, master.end()) == TENON_OK);
    replica.follow(master);
    CHECK(replica.served() == first);
    CHECK(replica.dropped().empty());
    REQUIRE(replica.call(&tenon_storage::truncate, again[0], 1u, nullptr) == TENON_OK);
    REQUIRE(replica.call(&tenon_storage::set_deletions_told, master.end(), 0ul) == TENON_OK);
    replica.follow(master);
    replica.always([&] { CHECK(replica.served() == again); });
  }

  TEST_CASE("a lower offset above 0 never empties a queue") {
    Node master(kFileStore);
    Node replica(kFileStore);
    const Positions put = master.put(5);
    REQUIRE(master.drop("T", master.end()) == TENON_OK);
    REQUIRE(master.seed("T", 0, 4) == TENON_OK);
    master.put(1);
    replica.follow(master);
    replica.always([&] { CHECK(replica.served() == put); });
  }

  TEST_CASE("the manifest keeps deletions, and the offsets of queues that have expired") {
    Node n(kFileStore);
    n.put(13, "Idle");
    n.put(kPerFile);
    n.expire();
    REQUIRE(n.drop("T", n.end()) == TENON_OK);
    n.close(Reopen::kRebuild);
    fs::remove(n.root->path() / "queue_origins");
    SUBCASE("with the checkpoint") {}
    SUBCASE("without it, as RocketMQ's operators force a rebuild") {
      REQUIRE(fs::remove(n.root->path() / "checkpoint"));
    }
    n.open();
    n.always([&] {
      CHECK(n.range("Idle") == Range{13, 13});
      CHECK(n.range() == Range{0, 0});
      CHECK(n.found().empty());
    });
  }

  TEST_CASE("a kill on a full disk right after a segment's deletion gives no offset twice") {
    static std::atomic<bool> full{false};
    static std::unique_ptr<TempFolder> image;
    struct FullDisk {
      ~FullDisk() { store_file::io() = store_file::system_io(); }
    } const disk;
    store_file::io().pwrite = [](int fd, const void* from, std::size_t bytes, off_t at) -> ssize_t {
      const std::string path = fs::read_symlink("/proc/self/fd/" + std::to_string(fd));
      const std::size_t end = std::min(path.find("consumequeue/Idle/"), path.find("queue_origins"));
      // Only the removal of these checksums makes room.
      if (full && fs::exists(path.substr(0, end) + "checksums/00000000000000000000")) {
        errno = ENOSPC;
        return -1;
      }
      return store_file::system_io().pwrite(fd, from, bytes, at);
    };
    store_file::io().unlink = [](const char* path) {
      const int result = store_file::system_io().unlink(path);
      if (const fs::path folder = fs::path(path).parent_path();
          path == folder.parent_path() / "commitlog/00000000000000000000") {
        image = std::make_unique<TempFolder>();
        copy_in_use(folder.parent_path(), image->path());
      }
      return result;
    };
    Node n(kFileStore);
    n.put(5, "Idle");
    n.reopen(Reopen::kStop);
    full = true;
    n.put(4, "Idle");
    n.put(kPerFile);
    n.found();  // waits for the index
    n.expire();
    n.close(Reopen::kStop);
    REQUIRE(image != nullptr);
    n.root = std::move(image);
    n.open();
    CHECK(n.range("Idle") == Range{9, 9});
  }

  TEST_CASE("a segment that outlasts its deletion is served whole") {
    FaultDisk disk;
    Node n(kFileStore);
    const Positions idle = n.put(5, "Idle");
    const Positions busy = n.put(kPerFile);
    disk.fail(FaultDisk::Call::kUnlink, EIO, "commitlog/");
    REQUIRE(n.try_to_expire() == 0);
    REQUIRE(disk.failures() == 1);
    n.reopen(Reopen::kCrash);
    n.always([&] {
      CHECK(n.served("Idle") == idle);
      CHECK(n.served() == busy);
    });
  }

  TEST_CASE("a power cut before an expired queue has its origin gives no offset twice") {
    std::mt19937 random(seed_of_run());
    for (int round = 0; round < 10; ++round) {
      FaultDisk disk;
      Node n(kFileStore);
      n.put(5, "Idle");
      n.reopen(Reopen::kStop);
      disk.assume_synced(n.root->path());
      n.put(4, "Idle");
      n.put(kPerFile);
      n.flush();
      disk.fail(FaultDisk::Call::kOpen, EMFILE, "queue_origins");
      n.expire();
      auto image = std::make_unique<TempFolder>();
      disk.power_cut(n.root->path(), image->path(), random);
      disk.heal();
      n.close(Reopen::kStop);
      n.root = std::move(image);
      n.open();
      CHECK(n.range("Idle") == Range{9, 9});
    }
  }

  TEST_CASE("a cut that empties a queue's only file does not go back to an earlier expiry") {
    Node n(kFileStore);
    n.put(3, "Idle");
    n.put(kPerFile);
    n.expire();
    n.put(7, "Idle");  // These fill the queue's first file.
    n.put(kPerFile);
    const Positions cut = n.put(1, "Idle");
    n.reopen(Reopen::kStop);
    n.expire();
    REQUIRE(n.call(&tenon_storage::truncate, cut[0], 1u, nullptr) == TENON_OK);
    for (const Reopen how : {Reopen::kCrash, Reopen::kStop}) {
      CHECK(n.range("Idle") == Range{10, 10});
      n.reopen(how);
    }
    n.put(1, "Idle");
    CHECK(n.last_offset == 10);
  }

  TEST_CASE("an expired queue that RocketMQ has deleted does not come back from the manifest") {
    Node n(kFileStore);
    n.put(7, "Kept");
    n.put(13, "Idle");
    n.put(kPerFile);
    n.expire();
    n.close(Reopen::kStop);
    REQUIRE(fs::remove_all(n.root->path() / "consumequeue/Idle") > 0);
    fs::resize_file(n.root->path() / "checkpoint", 24);  // RocketMQ's three times
    n.open();
    n.always([&] {
      CHECK(n.range("Idle") == Range{0, 0});
      CHECK(n.range("Kept") == Range{7, 7});
    });
  }

  TEST_CASE("a record far from where an empty queue stands starts it there") {
    Node master(kFileStore);
    Node replica(kFileStore);
    master.put(3);
    master.put(kPerFile, "Other");
    replica.follow(master);
    master.expire();
    replica.expire();
    REQUIRE(master.seed("T", 0, 1'000'003) == TENON_OK);
    SUBCASE("above it") {}
    SUBCASE("below its seed") {
      REQUIRE(replica.seed("T", 0, 5'000'000) == TENON_OK);
    }
    const Positions put = master.put(2);
    replica.follow(master);
    replica.always([&] {
      CHECK(replica.range() == Range{1'000'003, 1'000'005});
      CHECK(replica.served() == put);
    });
  }

  TEST_CASE("a log with segments of another size is refused with the cause, and nothing is taken") {
    for (const std::uint64_t segment : {kFile / 2, kFile + 1024, 2 * kFile}) {
      CAPTURE(segment);
      Node master(kFileStore, segment);
      master.put(3 * kPerFile);
      Node replica(kFileStore);
      REQUIRE(replica.take(master.bytes(0, 1000)) == TENON_OK);
      CHECK(replica.take(master.bytes(1000, master.end())) == TENON_INCOMPATIBLE);
      CHECK(replica.refusal.find("another size than the 8192 bytes") != std::string::npos);
      CHECK(replica.refusal.find("commitlog_file") != std::string::npos);
      CHECK(replica.end() == 1000);
      CHECK(replica.range() == Range{0, 3});
    }
  }

  TEST_CASE("a replica skips no bytes") {
    Node master(kFileStore);
    master.put(3);
    Node replica(kFileStore);
    std::string raw = master.bytes(0, master.end());
    CHECK(replica.take(raw.substr(4)) == TENON_CORRUPT);
    CHECK(replica.take(raw.substr(kMessage)) == TENON_CORRUPT);
    CHECK(replica.end() == 0);
    raw[kMessage + 84] = 0x7f;  // the length of the second body
    REQUIRE(replica.take(raw) == TENON_OK);
    REQUIRE(
        wait_until([&] { return replica.host->log_text().find("phys=300") != std::string::npos; }));
    CHECK(replica.store->log().dispatched == kMessage);
    REQUIRE(replica.call(&tenon_storage::truncate, std::uint64_t{kMessage}, 1u, nullptr) ==
            TENON_OK);
    replica.follow(master);
    CHECK(replica.range() == Range{0, 3});
    CHECK(replica.store->log().health == 0);
  }

  TEST_CASE("a part of a frame is never served, whatever comes next") {
    Node master(kFileStore);
    master.put(kPerFile + 2);
    const std::string raw = master.bytes(0, master.end());
    const std::uint64_t filler = std::uint64_t{kPerFile} * kMessage;
    for (const std::uint64_t part :
         {kMessage + 2ul, kMessage + 9ul, 2ul * kMessage - 1, filler + 20}) {
      CAPTURE(part);
      const std::uint64_t whole = part / kMessage * kMessage;
      for (const Reopen how : {Reopen::kStop, Reopen::kCrash, Reopen::kRebuild}) {
        Node replica(kFileStore);
        REQUIRE(replica.take(raw.substr(0, part), 7) == TENON_OK);
        CHECK(replica.bytes(0, part) == raw.substr(0, part));
        CHECK(replica.call(&tenon_storage::truncate, part, 0u, nullptr) == TENON_CONFLICT);
        CHECK(replica.store->append(Message{}).status == TENON_CONFLICT);
        if (how == Reopen::kRebuild) {  // as when it becomes the master
          REQUIRE(replica.call(&tenon_storage::rebuild_counters, nullptr) == TENON_OK);
        } else {
          replica.reopen(how);
        }
        CHECK(replica.end() == whole);
        CHECK(replica.range().second == whole / kMessage);
        for (std::uint64_t at = whole; at < raw.size(); at += 3) {
          REQUIRE(replica.take(raw.substr(at, 3), 2) == TENON_OK);
        }
        CHECK(replica.bytes(0, raw.size()) == raw);
        CHECK(replica.served() == master.served());
      }
    }
  }

  TEST_CASE("a visible limit from before recovery holds, and the counters know what lies behind") {
    Node n(kFileStore);
    n.put(2, "T", 0, into_light("%LMQ%a"));
    std::uint64_t limit = n.end();
    n.call(&tenon_storage::set_visible_limit, limit);
    const Positions hidden = n.put(2 * kPerFile, "T", 0, into_light("%LMQ%a"));
    n.before_recovery = [&] { n.call(&tenon_storage::set_visible_limit, limit); };
    n.always([&] {
      CHECK(n.range() == Range{0, 2});
      CHECK(n.store->log().dispatched == limit);
      CHECK(n.found().size() == 2);
      CHECK(n.store->message_at(hidden[0]).empty());
    });
    CHECK(n.call(&tenon_storage::truncate, hidden[3] + 4, 1u, nullptr) == TENON_CONFLICT);
    REQUIRE(n.call(&tenon_storage::truncate, hidden[3], 1u, nullptr) == TENON_OK);
    n.put(1, "T", 0, into_light("%LMQ%a"));
    CHECK(n.last_offset == 5);
    for (std::int64_t visible = 3; visible <= 6; ++visible) {
      limit += n.store->message_at(0).size();
      n.call(&tenon_storage::set_visible_limit, limit);
      CHECK(n.range() == Range{0, visible});
      CHECK(n.range("%LMQ%a") == Range{0, visible});
    }
  }

  TEST_CASE("a cut within a segment waits for its readers, and admits no new ones") {
    Node n(kFileStore);
    const Positions earlier = n.put(kPerFile, "Earlier");
    const Positions put = n.put(12);
    REQUIRE(n.found() == put);
    const auto view = [&](std::uint64_t phys) {
      n.store->message_at(phys);
      return n.store->call_status;
    };
    Held held;
    REQUIRE(n.call(&tenon_storage::message_at, put[11], &held.view, &held.hold, nullptr) ==
            TENON_OK);
    const std::string last = held.text();
    std::atomic<tenon_status> status{TENON_PENDING};
    const std::jthread cuts([&] {
      status =
          n.call(&tenon_storage::truncate, put[10], std::uint32_t{TENON_TRUNCATE_ERASE}, nullptr);
    });
    CHECK(wait_until([&] { return view(put[10]) == TENON_IO; }));
    // No reader may conclude that a message has expired, or was never there.
    CHECK(view(put[9]) == TENON_IO);
    CHECK(view(earlier[0]) == TENON_OK);
    CHECK_FALSE(n.store->offset_by_time("T", 0, INT64_MAX, TENON_BOUNDARY_LOWER));
    CHECK(n.store->call_status == TENON_IO);
    CHECK(n.store->query("T", "k").empty());
    CHECK(n.store->call_status == TENON_IO);
    CHECK(n.store->fetch(put[9], kMessage).empty());
    CHECK(n.store->call_status == TENON_IO);
    Held raw;
    CHECK(n.call(&tenon_storage::read_log, put[10], 100u, 0u, &raw.view, &raw.hold, nullptr) ==
          TENON_BUSY);
    raw.release();
    CHECK(status == TENON_PENDING);
    CHECK(held.text() == last);
    held.release();
    REQUIRE(wait_until([&] { return status == TENON_OK; }));
    CHECK(n.put(2) == Positions{put[10], put[11]});
    CHECK(n.served() == put);
  }

  TEST_CASE("a reset of an active store waits for its readers") {
    Node n(kFileStore);
    n.put(2 * kPerFile);
    Held held;
    REQUIRE(n.call(&tenon_storage::message_at, std::uint64_t{0}, &held.view, &held.hold, nullptr) ==
            TENON_OK);
    const std::string first = held.text();
    std::atomic<tenon_status> status{TENON_PENDING};
    std::thread resets([&] { status = n.call(&tenon_storage::reset, std::uint64_t{0}, nullptr); });
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
    CHECK(status == TENON_PENDING);
    CHECK(held.text() == first);
    held.release();
    resets.join();
    REQUIRE(status == TENON_OK);
    const Positions put = n.put(2);
    CHECK(put[0] == 0);
    n.always([&] {
      CHECK(n.served() == put);
      CHECK(n.found() == put);
    });
  }
}

}  // namespace tenon::test::contract

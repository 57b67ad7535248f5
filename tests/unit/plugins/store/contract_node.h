// A crash is the copy of a directory whose store runs; plug-ins that keep nothing leave those cases out.
#pragma once

#include "../../../support/copy_in_use.h"
#include "../../../support/wait_until.h"
#include "served_store.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace tenon::test::contract {

namespace fs = std::filesystem;
using Listed = std::map<std::string, std::int64_t>;
using Positions = std::vector<std::uint64_t>;
using Range = std::pair<std::int64_t, std::int64_t>;

inline tenon_str str_of(std::string_view text) {
  return {text.data(), text.size()};
}

inline tenon_queue_sink sink_into(Listed& listed) {
  return {sizeof(tenon_queue_sink),
          0,
          &listed,
          [](void* ctx, tenon_str topic, std::uint32_t id, std::int64_t value) noexcept {
            const std::string name = std::string(topic.ptr, topic.len) + "/" + std::to_string(id);
            (*static_cast<Listed*>(ctx))[name] = value;
          }};
}

enum class Reopen : std::uint8_t { kStop, kCrash, kRebuild };
inline constexpr Reopen kReopenings[] = {
    Reopen::kCrash, Reopen::kStop, Reopen::kRebuild, Reopen::kCrash};

/// A store that can be killed and opened again.
struct Node {
  explicit Node(StorePlugin on = each_store(), std::uint64_t segment = kFile)
      : plugin(std::move(on)),
        segment_bytes(static_cast<std::int64_t>(segment)) {
    open();
  }

  void open() {
    host = std::make_unique<FakeHost>(root->path());
    host->set("segment", segment_bytes);
    host->set("commitlog_file", segment_bytes);
    host->set("queue_file_bytes", 200);
    host->set("index_slots", 20);
    host->set("index_items", 100);
    host->set("multi_dispatch", 1);
    store = std::make_unique<StoreInstance>(*plugin.entry, plugin.id.c_str(), *host);
    REQUIRE(store->init() == TENON_OK);
    if (before_recovery) {
      before_recovery();
    }
    REQUIRE_MESSAGE(store->start() == TENON_OK, store->error());
  }
  void close(Reopen how) {
    if (how == Reopen::kCrash) {
      store->query("T", "k");  // waits for the index
      auto image = std::make_unique<TempFolder>();
      copy_in_use(root->path(), image->path());
      store.reset();
      root = std::move(image);
    }
    store.reset();
    if (how == Reopen::kRebuild) {
      fs::remove_all(root->path() / "consumequeue");
      fs::remove_all(root->path() / "index");
    }
  }
  void reopen(Reopen how) {
    close(how);
    open();
  }
  /// Checks now, and after each kind of a new start.
  template <class Check>
  void always(Check&& check) {
    check();
    for (const Reopen how : kReopenings) {
      if (replicates()) {
        CAPTURE(how);
        reopen(how);
        check();
      }
    }
  }

  template <class Function, class... Args>
  tenon_status call(Function tenon_storage::* function, Args... args) {
    return (store->table().*function)(store->self(), args...);
  }
  bool replicates() const { return store->table().seed_queue != nullptr; }
  bool deletes() const { return store->table().drop_topic != nullptr; }
  std::uint64_t end() const { return store->log().end; }

  /// Messages of kMessage bytes with the key k. @return where they lie
  Positions put(int n,
                const std::string& topic = "T",
                std::uint32_t id = 0,
                std::string more = {}) {
    Message m;
    m.topic = topic;
    m.queue_id = id;
    m.properties = properties_of({{"KEYS", "k"}}) + (more.empty() ? "" : "\x02" + more);
    m.body = std::string(kMessage - 91 - topic.size() - m.properties.size(), 'b');
    Positions all;
    for (int i = 0; i < n; ++i) {
      const tenon_append_result r = store->append(m);
      REQUIRE_MESSAGE(r.status == TENON_OK, store->error());
      all.push_back(r.phys);
      last_offset = r.queue_offset;
    }
    return all;
  }
  void settle() const {
    REQUIRE(wait_until([&] {
      const tenon_log_bounds log = store->log();
      return log.dispatched >= std::min(log.frame_end, log.visible_limit);
    }));
  }
  Range range(const std::string& topic = "T", std::uint32_t id = 0) const {
    settle();
    const Bounds b = store->bounds(topic, id);
    return {b.min, b.max};
  }
  Positions served(const std::string& topic = "T", std::uint32_t id = 0) const {
    Positions all;
    for (const Entry& e : store->entries(topic, id, range(topic, id).first)) {
      all.push_back(e.phys);
    }
    return all;
  }
  Positions found(const std::string& topic = "T") const {
    settle();
    Positions all = store->query(topic, "k");
    std::sort(all.begin(), all.end());
    return all;
  }
  tenon_status drop(const std::string& topic, std::uint64_t phys) {
    return call(&tenon_storage::drop_topic, str_of(topic), phys, nullptr);
  }
  tenon_status seed(const std::string& topic, std::uint32_t id, std::int64_t next) {
    return call(&tenon_storage::seed_queue, str_of(topic), id, next, nullptr);
  }
  void flush() { REQUIRE(call(&tenon_storage::flush_now, end(), 60'000u, nullptr) == TENON_OK); }
  Listed dropped() {
    Listed listed;
    const tenon_queue_sink sink = sink_into(listed);
    CHECK(call(&tenon_storage::list_dropped, &sink) == TENON_OK);
    return listed;
  }
  Listed queues_from(std::uint64_t phys) {
    settle();
    Listed listed;
    const tenon_queue_sink sink = sink_into(listed);
    CHECK(call(&tenon_storage::list_queues, phys, &sink) == TENON_OK);
    return listed;
  }
  /// Deletes all files of the log but the last.
  void expire() { REQUIRE(try_to_expire() > 0); }
  /// @return how many files it has deleted
  std::uint32_t try_to_expire() {
    settle();
    const tenon_retention p{sizeof p, TENON_RETENTION_MANUAL, INT64_MAX / 2, 1, 1000, 0, 0, 0};
    tenon_retention_result r{};
    r.size = sizeof r;
    REQUIRE(call(&tenon_storage::retention, &p, &r, nullptr) == TENON_OK);
    return r.files;
  }
  std::string bytes(std::uint64_t from, std::uint64_t to) {
    std::string all;
    while (from + all.size() < to) {
      Held held;
      const std::uint64_t at = from + all.size();
      const auto most = static_cast<std::uint32_t>(to - at);
      const std::uint32_t flags = TENON_READ_TO_END;
      REQUIRE(call(&tenon_storage::read_log, at, most, flags, &held.view, &held.hold, nullptr) ==
              TENON_OK);
      all += held.text();
      held.release();
    }
    return all;
  }
  /// Appends raw bytes, in pieces of that size.
  tenon_status take(const std::string& raw, std::size_t piece_bytes = 1000) {
    std::vector<tenon_bytes> pieces;
    for (std::size_t at = 0; at < raw.size(); at += piece_bytes) {
      pieces.push_back({reinterpret_cast<const std::uint8_t*>(&raw[at]),
                        std::min(piece_bytes, raw.size() - at)});
    }
    std::string text(512, '\0');
    tenon_error err{sizeof err, 0, 0, 0, text.data(), 512, 0};
    const tenon_status status =
        call(&tenon_storage::append_raw, end(), pieces.data(), pieces.size(), &err);
    refusal = text.substr(0, text.find('\0'));
    return status;
  }
  void follow(Node& master) {
    REQUIRE_MESSAGE(take(master.bytes(end(), master.end())) == TENON_OK, refusal);
  }

  const StorePlugin plugin;
  std::int64_t segment_bytes;
  std::function<void()> before_recovery{};
  std::int64_t last_offset = 0;
  std::string refusal{};
  std::unique_ptr<TempFolder> root = std::make_unique<TempFolder>();
  std::unique_ptr<FakeHost> host{};
  std::unique_ptr<StoreInstance> store{};
};

inline const StorePlugin kFileStore{&tenon_entry_store_file, "tenon.store.file"};

inline std::string into_light(const std::string& name) {
  return properties_of({{"INNER_MULTI_DISPATCH", name}});
}

}  // namespace tenon::test::contract

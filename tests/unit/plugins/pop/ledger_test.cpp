#include "ledger.h"

#include "patrol.h"
#include "seed.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <random>
#include <set>
#include <string>
#include <tuple>
#include <vector>

using namespace tenon::pop;

namespace {

/// A window's content without what a replay computes anew.
struct Model {
  using Message = std::tuple<std::int64_t, std::int64_t, std::uint32_t, std::uint64_t, std::string>;
  std::int64_t next = 0;
  std::map<std::int64_t, Message> unsettled{};
  friend bool operator==(const Model&, const Model&) = default;
};
using Models = std::map<std::int32_t, Model>;  ///< by queue

Model::Message message_of(const Delivery& d) {
  return {d.pop_ms, d.invisible_ms, d.attempts, d.attempt_id, d.lease ? d.lease->owner : ""};
}

Models models_of(Ledger& ledger) {
  Models models;
  std::size_t count = 0;
  for (const auto& [id, window] : ledger.windows()) {
    Model& model = models[window.place().source.queue_id];
    model.next = window.next();
    for (const auto& [offset, delivery] : window.unsettled()) {
      model.unsettled[offset] = message_of(delivery);
      ++count;
    }
  }
  CHECK(count == ledger.unsettled());
  return models;
}

Place queue(std::int32_t id) {
  return {"G", "T", {Kind::kTopic, id}};
}

std::unique_ptr<Ledger> replayed(const std::vector<std::string>& records,
                                 std::int64_t wall_ms = 0) {
  Replay replay(wall_ms, 0, 60);
  for (const std::string& record : records) {
    replay.apply(record);
  }
  return replay.finish();
}

/// Random changes of a ledger and of its model, and the journal that they leave.
class History {
 public:
  explicit History(unsigned seed)
      : random_(seed) {
    ledger.rewrite();
  }

  void step() {
    const auto id = static_cast<std::int32_t>(below(3));
    Window* const window = ledger.find(queue(id));
    const std::int64_t choice = below(100);
    if (window == nullptr || choice < 1) {
      models[id] = {below(1000)};
      ledger.open(queue(id), models[id].next);
    } else if (choice < 2) {
      models.erase(id);
      ledger.retire(*window);
    } else if (choice < 4) {
      ledger.rewrite();
    } else if (choice < 10) {
      ledger.advance(*window, models[id].next += below(5));
    } else if (choice < 30 || window->unsettled().empty()) {
      const Delivery delivery = some_delivery();
      for (std::int64_t n = below(choice < 12 ? 300 : 4); n >= 0; --n) {
        models[id].unsettled[models[id].next] = message_of(delivery);
        ledger.hold(*window, models[id].next++, delivery);
      }
    } else {
      change_one(*window, models[id], choice < 50);
    }
  }
  void flush() {
    for (std::string& record : ledger.journal().take()) {
      records.push_back(std::move(record));
    }
  }

  Ledger ledger{};
  Models models{};
  std::vector<std::string> records{};

 private:
  std::int64_t below(std::uint64_t n) { return static_cast<std::int64_t>(random_() % n); }
  Delivery some_delivery() {
    return {.pop_ms = 1 + below(1U << 30),
            .invisible_ms = below(1000),
            .due_ms = below(20),
            .attempt_id = below(2) == 0 ? 0 : random_(),
            .lease = below(4) == 0 ? &ledger.lease("G", std::to_string(below(3)), 99) : nullptr,
            .attempts = static_cast<std::uint32_t>(below(20))};
  }
  void change_one(Window& window, Model& model, bool again) {
    const auto at = std::next(model.unsettled.begin(), below(model.unsettled.size()));
    if (again) {
      const Delivery delivery = some_delivery();
      ledger.hold(window, at->first, delivery);
      at->second = message_of(delivery);
    } else {
      ledger.settle(window, at->first);
      model.unsettled.erase(at);
    }
  }

  std::mt19937_64 random_;
};

void check_due(const Window& window, std::int64_t now_ms) {
  std::vector<std::pair<std::int64_t, std::int64_t>> by_time;
  for (const auto& [offset, delivery] : window.unsettled()) {
    if (delivery.due_ms <= now_ms) {
      by_time.emplace_back(delivery.due_ms, offset);
    }
  }
  std::vector<std::int64_t> ordered;
  std::vector<std::int64_t> unordered;
  const std::size_t count = std::min<std::size_t>(by_time.size(), 5);
  for (std::size_t i = 0; i < count && by_time.size() == window.unsettled().size(); ++i) {
    ordered.push_back(by_time[i].second);
  }
  std::ranges::sort(by_time);
  for (std::size_t i = 0; i < count; ++i) {
    unordered.push_back(by_time[i].second);
  }
  CHECK((window.due(now_ms, 5, true) == ordered));
  CHECK((window.due(now_ms, 5, false) == unordered));
}

}  // namespace

TEST_CASE(
    "a patrol visits each entry after a call for all, however the map grows and calls repeat") {
  for (const std::uint64_t repeat_every : {1U, 7U, 1000U}) {
    std::map<std::uint64_t, bool> seen;
    for (std::uint64_t id = 0; id < 100; ++id) {
      seen[id] = false;
    }
    Patrol patrol;
    int visits = 0;
    patrol.ask(30);
    patrol.step(seen, 100, [&](bool) { ++visits; });
    CHECK(visits == 30);
    patrol.ask_all();
    patrol.step(seen, 50, [](bool) {});
    for (std::uint64_t round = 0; round < 50; ++round) {
      if (round % repeat_every == 0) {
        patrol.ask_all();
      }
      patrol.step(seen, 3, [](bool& entry) { entry = true; });
      for (int i = 0; i < 4; ++i) {
        seen[seen.size()] = true;
      }
    }
    CHECK(std::ranges::all_of(seen, [](const auto& entry) { return entry.second; }));
  }
}

TEST_SUITE("pop/ledger") {
  TEST_CASE("ledgers that were split from one write one journal, and count together") {
    const auto place = [](std::int32_t n) {
      return Place{"G" + std::to_string(n), "T", {Kind::kTopic, n}};
    };
    Ledger whole;
    for (std::int32_t n = 0; n < 20; ++n) {
      whole.hold(whole.open(place(n), 5),
                 5,
                 {.pop_ms = 100, .lease = &whole.lease(place(n).group, "owner", 99)});
    }
    Models expected = models_of(whole);
    whole.journal().take();
    const auto parts = std::move(whole).split(3);
    const auto part_for = [&](std::int32_t n) -> Ledger& {
      return *parts[shard_of(place(n).group, 3)];
    };
    for (std::int32_t n = 0; n < 20; ++n) {
      CHECK(part_for(n).find(place(n))->find(5)->lease ==
            part_for(n).find_lease(place(n).group, "owner"));
      CHECK(part_for(n).pop_floor_ms() == 101);
      part_for(n + 20).open(place(n + 20), 7);  // only the whole state has these
      expected[n + 20] = {7};
    }
    parts[2]->raise_pop_floor(500);
    const std::vector<Ledger*> others{parts[1].get(), parts[2].get()};
    parts[0]->rewrite(others);
    CHECK((parts[1]->journal().empty() && parts[2]->journal().empty()));
    std::vector<std::string> records = parts[0]->journal().take();
    for (std::int32_t n = 0; n < 10; ++n) {
      part_for(n).settle(*part_for(n).find(place(n)), 5);
      std::ranges::move(part_for(n).journal().take(), std::back_inserter(records));
      expected[n].unsettled.clear();
    }
    CHECK(parts[1]->windows_in_all() == 40);
    CHECK(parts[1]->unsettled_in_all() == 10);
    const auto again = replayed(records);
    CHECK(models_of(*again) == expected);
    CHECK(again->pop_floor_ms() == 501);
  }

  TEST_CASE("windows agree with a model, and a replay of any prefix with an earlier state") {
    History history(tenon::test::seed_of_run());
    std::map<std::size_t, Models> at_record;
    for (int step = 1; step <= 1500; ++step) {
      history.step();
      if (step % 25 == 0) {
        history.flush();
        REQUIRE((models_of(history.ledger) == history.models));
        at_record[history.records.size()] = history.models;
        for (const auto& [id, window] : history.ledger.windows()) {
          check_due(window, step % 23);
        }
      }
    }
    for (const auto& [count, models] : at_record) {
      const auto end = history.records.begin() + static_cast<std::ptrdiff_t>(count);
      CHECK((models_of(*replayed({history.records.begin(), end})) == models));
    }
  }

  TEST_CASE("a whole state counts only if it is complete, and damage forgets all until the next") {
    Ledger ledger;
    Window& window = ledger.open(queue(0), 0);
    std::vector<std::string> log;
    const auto flush = [&] {
      for (std::string& record : ledger.journal().take()) {
        CHECK(record.size() < kJournalRecordBytes + 1024);
        log.push_back(std::move(record));
      }
    };
    ledger.rewrite();
    for (std::int64_t offset = 0; offset < 10'000; offset += 2) {
      ledger.hold(window, offset, {.pop_ms = offset + 1});
    }
    flush();
    const std::size_t before = log.size();
    ledger.rewrite();
    flush();
    REQUIRE(log.size() > before + 2);
    const Models whole = models_of(ledger);

    auto cut = log;
    cut.pop_back();
    CHECK((models_of(*replayed(cut)) == whole));
    cut.assign(log.begin() + static_cast<std::ptrdiff_t>(before) + 1, log.end());
    CHECK(replayed(cut)->windows().empty());
    cut = log;
    cut[1].pop_back();
    CHECK((models_of(*replayed(cut)) == whole));
    cut[before + 1][0] = static_cast<char>(kJournalVersion + 1);
    CHECK(replayed(cut)->windows().empty());
  }

  TEST_CASE("version 1 keeps its bytes") {
    const std::string record(
        "\1"
        "\1\0"
        "\3\1\5\5\0\2\1G\1T\0"
        "\4\1\xe8\7\xe8\7\x64\1\0\2me\5\2"
        "\2"
        "\5\1\x09"
        "\6\1\5",
        35);
    Ledger ledger;
    Window& window = ledger.open(queue(2), 5);
    ledger.journal().take();
    ledger.journal().begin(0);
    ledger.journal().open(window);
    const Delivery delivery{1000, 1000, 100, 0, 0, &ledger.lease("G", "me", 0), 1};
    ledger.hold(window, 5, delivery);
    ledger.hold(window, 6, delivery);
    ledger.journal().end();
    ledger.advance(window, 9);
    ledger.settle(window, 5);
    CHECK((ledger.journal().take() == std::vector{record}));

    for (const auto& [wall_ms, due_ms] : {std::pair{1030, 70}, {5000, 0}, {1, 100}}) {
      const auto again = replayed({record}, wall_ms);
      CHECK(again->find(queue(2))->find(6)->due_ms == due_ms);
      CHECK(again->pop_floor_ms() == 1001);
    }
  }

  TEST_CASE("events and whole states keep what is set aside, what is unwanted, and the filters") {
    Ledger ledger;
    ledger.rewrite();
    Window& window = ledger.open(queue(0), 0);
    ledger.set_aside(window, 1, 7);
    ledger.set_aside(window, 3, 7);
    ledger.leave(window, 1, 2);
    ledger.leave(window, 5, 0);
    ledger.settle(window, 5);
    CHECK((window.aside().at(7) == std::set<std::int64_t>{3}));
    CHECK(window.due(1'000'000, 9, false).empty());
    MemberFilters& filters = ledger.filters("G", "T");
    for (const std::string& text : {std::string("a\n= 1"), std::string(100'000, 'a')}) {
      filters.push_back(make_member_filter("G", "SQL92", text));
      ledger.journal().filters(window.id(), filters);
    }

    const auto events = ledger.journal().take();
    ledger.rewrite();
    for (const auto& records : {events, ledger.journal().take()}) {
      const auto again = replayed(records);
      const Window& found = *again->find(queue(0));
      CHECK((found.unwanted() == std::map<std::int64_t, std::uint32_t>{{1, 2}}));
      CHECK((found.due(0, 9, false) == std::vector<std::int64_t>{3}));
      CHECK((std::pair(found.oldest(), found.next()) == std::pair(3L, 6L)));
      const MemberFilters& known = again->filters("G", "T");
      REQUIRE(known.size() == 2);
      CHECK((known[0].is("SQL92", "a\n= 1") && known[0].is_live(59) && known[1].is("", "")));
    }
    ledger.retire(window);
    CHECK(ledger.filters().empty());
  }

  TEST_CASE(
      "a lease releases only its own messages, and a reset remembers how far the window was") {
    Ledger ledger;
    Window& window = ledger.open(queue(0), 0);
    ledger.hold(window, 0, {7, 7, 500, 500, 0, &ledger.lease("G", "short", 10), 1});
    ledger.hold(window, 1, {7, 7, 500, 500, 0, &ledger.lease("G", "long", 20), 1});
    CHECK(ledger.end_leases(9).empty());
    CHECK(ledger.end_leases(10).size() == 1);
    CHECK((window.due(10, 9, false) == std::vector<std::int64_t>{0}));
    CHECK(window.find(0)->attempts == 1);
    CHECK(ledger.find_lease("G", "short") == nullptr);
    CHECK(ledger.open(queue(0), 0).highest() == 2);
    CHECK(ledger.unsettled() == 0);
    CHECK(ledger.pop_floor_ms() == 8);
  }

  TEST_CASE("handles and the names of retry topics") {
    const std::string_view text = "3 1796010785934 15000 999 1 brk 2 4";
    std::string again;
    append_handle(again, parse_handle("3 1796010785934 15000 999 1 brk 2 4 77").value());
    CHECK(again == text);
    CHECK(parse_handle("0 1 0 0 0 b 0").value().offset == -1);
    for (const char* bad :
         {"", "0 1 0 0 0 b", "0 0 0 0 0 b 0 0", "0 1 0 0 3 b 0 0", "0 1 0 0 0 b 0 x"}) {
      CHECK_FALSE(parse_handle(bad).has_value());
    }
    for (const char* stored :
         {"T", "%RETRY%G", "%RETRY%G_", "%RETRY%G_T", "%RETRY%G+T", "%RETRY%H_T"}) {
      CHECK(place_of("G", stored, 0).stored_topic() == stored);
    }
    CHECK((place_of("G", "%RETRY%G+T", 1) == Place{"G", "T", {Kind::kRetryV2, 1}}));
  }
}

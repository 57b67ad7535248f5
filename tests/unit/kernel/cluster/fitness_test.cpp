#include "roles/fitness.h"

#include "tenon/base/endian.h"
#include "tenon/proto/message.h"

#include <doctest/doctest.h>

#include <string>
#include <vector>

namespace tenon::broker {
namespace {

constexpr std::int64_t kNoonMs = 1'800'000'000'000;
constexpr std::int64_t kOneHourMs = 3'600'000;

Member member_at(std::int64_t ahead_ms, bool responds = true) {
  return {
      .said = {.now_ms = kNoonMs + ahead_ms}, .asked_ms = 1, .came_ms = 1, .responds = responds};
}

std::int64_t judged_ahead_ms(const std::vector<Member>& others, bool proven = false) {
  return judge({.wall_ms = kNoonMs, .steady_ms = 1, .clock_proven = proven}, others).clock_ahead_ms;
}

std::string record_with(std::string_view properties) {
  const proto::MessageRecord m{
      .topic = "T", .body = as_bytes(std::string_view("order")), .properties = properties};
  std::string bytes(proto::encoded_message_bytes(m), '\0');
  proto::encode_message(m, reinterpret_cast<std::byte*>(bytes.data()));
  return bytes;
}

}  // namespace

TEST_SUITE("cluster/fitness") {
  TEST_CASE("the majority's clock is right, and of two the earlier or the proven one") {
    CHECK(judged_ahead_ms({member_at(0), member_at(-kOneHourMs)}) == 0);
    CHECK(judged_ahead_ms({member_at(kOneHourMs), member_at(kOneHourMs)}, true) == -kOneHourMs);
    CHECK(judged_ahead_ms({member_at(kOneHourMs)}) == 0);
    CHECK(judged_ahead_ms({member_at(-kOneHourMs)}) == kOneHourMs);
    CHECK(judged_ahead_ms({member_at(-kOneHourMs)}, true) == 0);
    CHECK(judged_ahead_ms({member_at(-kOneHourMs), member_at(0, false)}) == 0);
  }

  TEST_CASE("a slow link is no difference of clocks") {
    Member slow = member_at(-20'000);
    slow.came_ms = 30'001;
    CHECK(clock_ahead_of(slow, kNoonMs, 30'001) == 0);
  }

  TEST_CASE("a record's CRC counts for more than the majority, and that for more than checksums") {
    const std::string one = record_with("amount=100");
    const std::string other = record_with("amount=500");
    std::string broken = one;
    broken[broken.find("order")] = 'O';
    CHECK(right_copy({{broken}, {broken}, {one, false}}) == one);
    CHECK(right_copy({{other}, {one, false}, {one, false}}) == one);
    CHECK(right_copy({{other, false}, {one}}) == one);
    CHECK_FALSE(right_copy({{other}, {one}}).has_value());
  }

  TEST_CASE("the master's queues are the odd ones if most members differ from them") {
    const Member same = member_at(0);
    Member differs = same;
    differs.said.queues_differ = true;
    const auto is_odd = [](bool master, const std::vector<Member>& others) {
      return judge({.master = master, .queues_differ = !master}, others).has(Doubt::kContent);
    };
    CHECK(is_odd(true, {differs, differs}));
    CHECK_FALSE(is_odd(true, {differs, same}));
    CHECK_FALSE(is_odd(false, {same, differs}));
    CHECK(is_odd(false, {same, same}));
  }

  TEST_CASE("old log is missed until it expires on the member that has it") {
    Member whole = member_at(0);
    whole.own_min = whole.said.committed = 4096;
    whole.said.settings["retention.file_reserved_hours"] = "72";
    CHECK(missing_head({.first_store_ms = kNoonMs - 71 * kOneHourMs}, whole).has_value());
    CHECK_FALSE(missing_head({.first_store_ms = kNoonMs - 72 * kOneHourMs}, whole).has_value());
    whole.said.short_of_room = true;
    CHECK_FALSE(missing_head({.first_store_ms = kNoonMs}, whole).has_value());
  }
}

}  // namespace tenon::broker

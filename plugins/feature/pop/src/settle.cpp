#include "settle.h"

#include "lite.h"
#include "reconcile.h"
#include "skips.h"

#include "tenon/base/escape.h"
#include "tenon/base/log.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::pop {
namespace {

/// What a handle names.
struct Held {
  enum class State : std::uint8_t { kCurrent, kSettled, kStale };
  State state = State::kStale;
  Window* window = nullptr;
};

Held find_held(Core& core, const Receipt& receipt, std::int64_t offset) {
  Window* const window = current_window(core, receipt.place, true);
  if (window == nullptr) {
    return {offset < core.committed(receipt.place) ? Held::State::kSettled : Held::State::kStale};
  }
  window->used_ms = core.now_ms;
  if (const Delivery* const delivery = window->find(offset)) {
    if (delivery->attempt_id == kEarlyAttempt) {
      return {Held::State::kSettled, window};
    }
    const bool current =
        delivery->pop_ms == receipt.pop_ms && delivery->attempt_id != kSupersededAttempt;
    return {current ? Held::State::kCurrent : Held::State::kStale, window};
  }
  return {offset < window->next() ? Held::State::kSettled : Held::State::kStale, window};
}

Outcome stale_handle() {
  return Outcome::refusal(
      proto::ResponseCode::kNoMessage,
      "the receipt handle is outdated: the message was delivered again, changed "
      "or settled, its FIFO queue has gone back, or the group was reset");
}

/// In order, an acknowledgement waits for those before it.
void settle_in_turn(Core& core, Window& window, std::int64_t offset, bool ordered) {
  if (!ordered || offset == window.oldest()) {
    return core.ledger->settle(window, offset);
  }
  Delivery delivery = *window.find(offset);
  delivery.detach(kEarlyAttempt, core.now_ms);
  core.ledger->hold(window, offset, delivery);
}

/// Others may have waited for it: in order, or for room in the window.
void wake_after_settling(Core& core, Window& window) {
  const std::size_t left = window.unsettled().size();
  const bool unblocked = left == 0 ? window.next() < core.bounds(window).max_offset
                                   : window.due_ms(true) <= core.now_ms;
  if (unblocked || left + 1 == core.options.queue_unsettled_max) {
    core.wake(window.place());
  }
}

Outcome skip(Core& core, Window& window, std::int64_t offset) {
  if (offset >= core.bounds(window).max_offset) {
    return Outcome::refusal(proto::ResponseCode::kNoMessage, "the queue has no such offset");
  }
  core.expire(window, core.bounds(window).min_offset);
  const auto ahead = static_cast<std::size_t>(std::max<std::int64_t>(offset - window.next(), 0));
  if (ahead > 0 && (window.unsettled().size() + ahead > core.options.queue_unsettled_max ||
                    core.ledger->unsettled_in_all() + ahead > core.options.unsettled_max)) {
    return Outcome::refusal(
        proto::ResponseCode::kPollingFull,
        fmt::format("the group is {} messages before that one, too far to skip it alone", ahead));
  }
  while (window.next() < offset) {
    core.ledger->hold(window, window.next(), {.due_ms = core.now_ms});
  }
  if (offset == window.next() || window.find(offset) != nullptr ||
      window.unwanted().contains(offset)) {
    const Place& place = window.place();
    SkipJournal(core.broker)
        .skipped({place.group, window.stored_topic(), place.source.queue_id}, offset);
  }
  core.ledger->settle(window, offset);
  core.ledger->advance(window, offset + 1);
  core.wake(window.place());
  log_info("broker",
           "a message is skipped group={} topic={} queue={} offset={}",
           quote_text(window.place().group),
           quote_if_needed(window.stored_topic()),
           window.place().source.queue_id,
           offset);
  return {.durable = true};
}

}  // namespace

Outcome acknowledge(Core& core, const Acknowledge& request) {
  std::size_t stale = request.stale;
  std::vector<Receipt> elsewhere;
  for (const Receipt& receipt : request.receipts) {
    if (!core.serves(receipt.place.group)) {
      elsewhere.push_back(receipt);
      continue;
    }
    for (const std::int64_t offset : receipt.offsets) {
      const Held held = find_held(core, receipt, offset);
      stale += held.state == Held::State::kStale ? 1 : 0;
      if (held.state == Held::State::kCurrent) {
        settle_in_turn(core, *held.window, offset, receipt.revive_queue == kOrderedReviveQueue);
        ++core.totals.acknowledged;
        wake_after_settling(core, *held.window);
      }
    }
  }
  if (!elsewhere.empty()) {
    return {
        .durable = true,
        .rest = std::make_shared<Request>(Acknowledge{std::move(elsewhere), request.batch, stale})};
  }
  if (request.batch) {
    return {.reply = {.fields = {{"staleCount", std::to_string(stale)}}}, .durable = true};
  }
  return stale > 0 ? stale_handle() : Outcome{.durable = true};
}

Outcome change_invisible(Core& core, const ChangeInvisible& request) {
  const Receipt& receipt = request.receipt;
  const std::int64_t offset = receipt.offsets.front();
  const Held held = find_held(core, receipt, offset);
  if (held.state != Held::State::kCurrent) {
    return stale_handle();
  }
  Delivery delivery = *held.window->find(offset);
  if (request.invisible_ms) {
    delivery.invisible_ms = *request.invisible_ms;
  } else {
    const auto group = core.catalog.group(receipt.place.group);
    delivery.invisible_ms = group != nullptr ? group->backoff_ms(delivery.attempts) : 0;
  }
  delivery.pop_ms = std::max(core.broker.wall_ms(), delivery.pop_ms + 1);
  delivery.due_ms = core.now_ms + delivery.invisible_ms;
  // Whoever has a lease never needs to ask for more time.
  const bool returned = delivery.lease != nullptr || request.suspend || !request.invisible_ms;
  delivery.attempt_id = returned ? kReturnedAttempt : kChangedAttempt;
  delivery.lease = nullptr;
  delivery.attempts -= request.suspend && delivery.attempts > 0 ? 1 : 0;
  core.ledger->hold(*held.window, offset, delivery);
  core.wake(receipt.place);

  const Source& source = receipt.place.source;
  std::string handle;
  append_handle(handle,
                {offset,
                 delivery.pop_ms,
                 delivery.invisible_ms,
                 receipt.revive_queue,
                 source.kind == Kind::kLite ? Kind::kTopic : source.kind,
                 core.broker.text("broker.name"),
                 source.queue_id,
                 offset});
  return {.reply = {.fields = {{"popTime", std::to_string(delivery.pop_ms)},
                               {"invisibleTime", std::to_string(delivery.invisible_ms)},
                               {"reviveQid", std::to_string(receipt.revive_queue)},
                               {"extraInfo", std::move(handle)}}},
          .durable = true};
}

Outcome confirm_arrival(Core& core, const Lease* lease, const Receipt& receipt) {
  const std::int64_t offset = receipt.offsets.front();
  const Held held = find_held(core, receipt, offset);
  if (held.state != Held::State::kCurrent || lease == nullptr) {
    return {};
  }
  Delivery delivery = *held.window->find(offset);
  const std::int64_t delivered_ms = delivery.due_ms - delivery.invisible_ms;
  if (delivery.lease != lease || delivered_ms <= lease->doubted_ms) {
    return {};
  }
  delivery.invisible_ms = kLeaseMs;
  delivery.due_ms = delivered_ms + kLeaseMs;
  core.ledger->hold(*held.window, offset, delivery);
  return {.durable = true};
}

Outcome dead_letter(Core& core, const DeadLetter& request) {
  const std::int64_t offset = request.receipt.offsets.front();
  const Held held = find_held(core, request.receipt, offset);
  if (held.state != Held::State::kCurrent) {
    return held.state == Held::State::kStale ? stale_handle() : Outcome{.durable = true};
  }
  Window& window = *held.window;
  core.expire(window, core.bounds(window).min_offset);
  tenon_status status = TENON_OK;
  ReadResult read;
  if (window.find(offset) != nullptr) {
    read =
        core.loader->read(window.place(), Core::read_of(window, offset), [&](const Stored& record) {
          if (record.offset == offset) {
            status = core.move_to_dead_letters(window, record);
          } else {
            core.ledger->settle(window, offset);  // compaction has removed it
          }
        });
  }
  if (status < 0) {
    return {.reply = {.append_status = status}};
  }
  if (window.find(offset) != nullptr) {
    return {.reply = {proto::ResponseCode::kSystemError,
                      read.reason.empty() ? "the message cannot be read" : read.reason},
            .loading = read.status == TENON_BUSY};
  }
  wake_after_settling(core, window);
  return {.durable = true};
}

Outcome inspect(Core& core, const Inspect& request) {
  if (request.skip && request.place.source.kind == Kind::kLite &&
      core.ledger->find(request.place) == nullptr) {
    move_lite(core, request.place, core.start_of(request.place, true));
  }
  Window* const window = core.ledger->find(request.place);
  if (request.skip) {
    return window != nullptr ? skip(core, *window, request.offset)
                             : Outcome::refusal(proto::ResponseCode::kNoMessage,
                                                "the group does not pop this queue");
  }
  const Delivery* const delivery = window != nullptr ? window->find(request.offset) : nullptr;
  Outcome outcome;
  auto& fields = outcome.reply.fields;
  if (window == nullptr) {
    fields = {{"state", "NOT_POPPED"}};
    if (core.committed(lite_place(request.place.group, request.place.topic, {})) >= 0) {
      fields.emplace_back("lite", "true");
    }
  } else if (delivery == nullptr || delivery->attempt_id == kEarlyAttempt) {
    const bool settled =
        request.offset < window->next() && !window->unwanted().contains(request.offset);
    fields = {{"state", settled ? "SETTLED" : "NOT_REACHED"}};
  } else if (delivery->pop_ms == 0) {
    fields = {{"state", "NOT_REACHED"}};
  } else {
    const bool invisible = delivery->due_ms > core.now_ms && delivery->due_ms != kAsideMs;
    fields = {{"state", invisible ? "IN_FLIGHT" : "VISIBLE"},
              {"attempts", std::to_string(delivery->attempts)},
              {"popTime", std::to_string(delivery->pop_ms)},
              {"visibleTime", std::to_string(delivery->pop_ms + delivery->invisible_ms)}};
    if (delivery->lease != nullptr) {
      fields.emplace_back("leaseOwner", delivery->lease->owner);
    } else if (delivery->attempt_id == kReturnedAttempt ||
               delivery->attempt_id == kChangedAttempt) {
      fields.emplace_back("change", delivery->attempt_id == kReturnedAttempt ? "RETURNED" : "TIME");
    }
  }
  return outcome;
}

void release_undelivered(Core& core, const Outcome& outcome) {
  for (const auto& [id, offset] : outcome.delivered) {
    Window* const window = core.ledger->find(id);
    const Delivery* const delivery = window != nullptr ? window->find(offset) : nullptr;
    if (delivery != nullptr && delivery->pop_ms == outcome.pop_ms && delivery->invisible_ms > 0) {
      core.ledger->release(*window, offset, core.now_ms, false);
      core.wake(window->place());
    }
  }
}

}  // namespace tenon::pop

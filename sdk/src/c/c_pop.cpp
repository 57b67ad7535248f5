// C interface: POP consumer.
#include "c/c_support.h"

#include <algorithm>
#include <chrono>
#include <memory>
#include <span>
#include <vector>

struct tenon_pop {
  tenon::sdk::PopConsumer consumer;
};
struct tenon_popped {
  tenon::sdk::Delivery delivery;
};

using namespace tenon::sdk;

int32_t tenon_pop_open(tenon_client* client,
                       const tenon_pop_options* options,
                       tenon_pop** out) noexcept {
  return c::guarded([&] {
    tenon_pop_options in;
    if (client == nullptr || out == nullptr || !c::adopt(options, in)) {
      return c::failed(Errc::kInvalidArgument,
                       "tenon_pop_open: options.size, client or out is wrong");
    }
    auto wanted = c::subscriptions(in.subscriptions, in.subscription_count);
    const auto start = c::start_position(in.start, 0);
    if (!wanted || !start) {
      return c::failed(wanted ? start.error() : wanted.error());
    }
    PopConsumerOptions settings{.group = c::text(in.group),
                                .subscriptions = std::move(*wanted),
                                .start = *start,
                                .fifo = in.fifo != 0};
    c::set(settings.invisible, in.invisible_ms);
    if (auto r = c::add_hook(in.hook, settings.hooks); !r) {
      return c::failed(r.error());
    }
    auto consumer = PopConsumer::open(client->client, std::move(settings));
    if (!consumer) {
      return c::failed(consumer.error());
    }
    *out = new tenon_pop{std::move(*consumer)};
    return 0;
  });
}

int32_t tenon_pop_receive(
    tenon_pop* pop, int64_t wait_ms, tenon_popped** messages, size_t room, size_t* count) noexcept {
  return c::guarded([&] {
    if (messages == nullptr || count == nullptr) {
      return c::failed(Errc::kInvalidArgument, "tenon_pop_receive: messages or count is NULL");
    }
    *count = 0;
    auto received = pop->consumer.receive(
        {.max = std::min(room, ReceiveOptions{}.max), .wait = std::chrono::milliseconds(wait_ms)});
    if (!received) {
      return c::failed(received.error());
    }
    std::vector<std::unique_ptr<tenon_popped>> made;
    for (Delivery& delivery : std::span(*received).first(std::min(room, received->size()))) {
      made.push_back(std::make_unique<tenon_popped>(tenon_popped{std::move(delivery)}));
    }
    for (auto& message : made) {
      messages[(*count)++] = message.release();
    }
    return 0;
  });
}

int32_t tenon_pop_ack(tenon_pop* pop, tenon_popped* const* messages, size_t count) noexcept {
  return c::guarded([&] {
    std::vector<Delivery> deliveries;
    for (std::size_t i = 0; i < count; ++i) {
      if (messages == nullptr || messages[i] == nullptr) {
        return c::failed(Errc::kInvalidArgument, "tenon_pop_ack: a message is NULL");
      }
      deliveries.push_back(messages[i]->delivery);
    }
    const auto r = pop->consumer.ack(deliveries);
    return r ? 0 : c::failed(r.error());
  });
}

int32_t tenon_pop_set_invisible(tenon_pop* pop,
                                tenon_popped* message,
                                int64_t invisible_ms) noexcept {
  return c::guarded([&] {
    if (message == nullptr) {
      return c::failed(Errc::kInvalidArgument, "tenon_pop_set_invisible: message is NULL");
    }
    const auto r =
        pop->consumer.set_invisible(message->delivery, std::chrono::milliseconds(invisible_ms));
    return r ? 0 : c::failed(r.error());
  });
}

int32_t tenon_pop_close(tenon_pop* pop) noexcept {
  return c::guarded([&] {
    const auto r = pop->consumer.close();
    return r ? 0 : c::failed(r.error());
  });
}

void tenon_pop_destroy(tenon_pop* pop) noexcept {
  delete pop;
}

const tenon_delivery* tenon_popped_delivery(const tenon_popped* message) noexcept {
  return c::delivery(message->delivery.message);
}

void tenon_popped_free(tenon_popped* message) noexcept {
  delete message;
}

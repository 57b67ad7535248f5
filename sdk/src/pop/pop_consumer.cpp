#include "tenon/sdk/pop_consumer.h"

#include "client/awaited.h"
#include "client/errors.h"
#include "client/handles.h"
#include "message/validate.h"
#include "pop/pop_core.h"
#include "pop/pop_settle.h"

#include <algorithm>
#include <utility>

namespace tenon::sdk {
namespace {

constexpr std::size_t kReceiveMax = 32;

Result<void> check_pop_options(const PopConsumerOptions& o) {
  if (o.invisible.count() < 1 || o.invisible > detail::kInvisibleMax) {
    return make_error(Errc::kInvalidArgument, "invisible must be 1 ms to 12 h");
  }
  if (!std::holds_alternative<FromLast>(o.start) && !std::holds_alternative<FromFirst>(o.start)) {
    return make_error(Errc::kInvalidArgument,
                      "start must be the first or the last message; for a time, reset the group");
  }
  return check_group(o.group);
}

Result<std::vector<Delivery>> checked_receive(detail::PopCore& core, ReceiveOptions options) {
  if (options.max < 1 || options.max > kReceiveMax) {
    return make_error(Errc::kInvalidArgument, "max must be 1 to 32");
  }
  if (options.invisible.count() < 0 || options.invisible > detail::kInvisibleMax) {
    return make_error(Errc::kInvalidArgument, "invisible must be 0 to 12 h");
  }
  // A time such as milliseconds::max() must not overflow.
  options.wait = std::clamp<std::chrono::milliseconds>(options.wait, {}, std::chrono::years(100));
  return core.receive(options);
}

}  // namespace

Result<PopConsumer> PopConsumer::open(Client& client, PopConsumerOptions options) {
  options.group = client.core_->names().wrap(options.group);
  if (auto r = check_pop_options(options); !r) {
    return std::move(r).error();
  }
  auto core = detail::PopCore::create(*client.core_, std::move(options));
  if (!core) {
    return std::move(core).error();
  }
  return PopConsumer(std::move(*core), client.core_);
}

PopConsumer::PopConsumer(std::shared_ptr<detail::PopCore> core,
                         std::shared_ptr<detail::ClientCore> client) noexcept
    : client_(std::move(client)),
      core_(std::move(core)) {}

PopConsumer::PopConsumer(PopConsumer&&) noexcept = default;

PopConsumer& PopConsumer::operator=(PopConsumer&& other) noexcept {
  detail::replace_handle(*this, core_, client_, other.core_, other.client_);
  return *this;
}

PopConsumer::~PopConsumer() {
  if (core_) {
    core_->stop();
  }
}

Result<std::vector<Delivery>> PopConsumer::receive(const ReceiveOptions& options) {
  if (auto r = may_block(); !r) {
    return std::move(r).error();
  }
  const auto client = client_;  // another thread may destroy the handle to end the wait
  const auto core = core_;
  return checked_receive(*core, options);
}

Result<void> PopConsumer::ack(const Delivery& delivery) {
  return ack(std::span(&delivery, 1));
}

Result<void> PopConsumer::ack(std::span<const Delivery> deliveries) {
  if (auto r = may_block(); !r) {
    return r;
  }
  return detail::acknowledge(*client_, core_->group(), deliveries);
}

Result<void> PopConsumer::set_invisible(Delivery& delivery, std::chrono::milliseconds invisible) {
  if (auto r = may_block(); !r) {
    return r;
  }
  return detail::change_invisible(*client_, core_->group(), delivery, invisible);
}

Result<void> PopConsumer::subscribe(std::string_view topic, const Subscription& subscription) {
  return core_->subscribe(client_->names().wrap(topic), subscription);
}

Result<void> PopConsumer::unsubscribe(std::string_view topic) {
  return core_->unsubscribe(client_->names().wrap(topic));
}

Result<void> PopConsumer::close() {
  if (auto r = may_block(); !r) {
    return r;
  }
  core_->stop();
  return {};
}

Task<Result<std::vector<Delivery>>> PopConsumer::async_receive(std::size_t max,
                                                               std::chrono::milliseconds wait) {
  return detail::awaited(client_, [core = core_, max, wait] {
    return checked_receive(*core, {.max = max, .wait = wait});
  });
}

Task<Result<void>> PopConsumer::async_ack(const Delivery& delivery) {
  return async_ack(std::span(&delivery, 1));
}

Task<Result<void>> PopConsumer::async_ack(std::span<const Delivery> deliveries) {
  std::vector<Delivery> copies(deliveries.begin(), deliveries.end());
  return detail::awaited(client_, [client = client_, core = core_, all = std::move(copies)] {
    return detail::acknowledge(*client, core->group(), all);
  });
}

Task<Result<void>> PopConsumer::async_set_invisible(Delivery& delivery,
                                                    std::chrono::milliseconds invisible) {
  return detail::awaited(client_, [client = client_, core = core_, &delivery, invisible] {
    return detail::change_invisible(*client, core->group(), delivery, invisible);
  });
}

Task<Result<void>> PopConsumer::async_close() {
  return detail::awaited(client_, [core = core_] {
    core->stop();
    return Result<void>();
  });
}

}  // namespace tenon::sdk

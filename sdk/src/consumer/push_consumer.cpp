#include "tenon/sdk/push_consumer.h"

#include "client/awaited.h"
#include "client/errors.h"
#include "client/handles.h"
#include "consumer/consumer_core.h"

namespace tenon::sdk {

Result<PushConsumer> PushConsumer::open(Client& client,
                                        PushConsumerOptions options,
                                        Listener listener) {
  return started(
      client, detail::ConsumerCore::create(*client.core_, std::move(options), std::move(listener)));
}

Result<PushConsumer> PushConsumer::open(Client& client,
                                        PushConsumerOptions options,
                                        InOrder listener) {
  detail::Listeners listeners;
  listeners.orderly = std::move(listener);
  return started(
      client,
      detail::ConsumerCore::create(*client.core_, std::move(options), std::move(listeners)));
}

Result<PushConsumer> PushConsumer::started(Client& client,
                                           Result<std::shared_ptr<detail::ConsumerCore>> core) {
  if (auto r = may_block(); !r) {
    return std::move(r).error();
  }
  if (!core) {
    return std::move(core).error();
  }
  if (auto r = client.core_->add(*core); !r) {
    return std::move(r).error();
  }
  PushConsumer consumer(*core, client.core_);
  if (auto r = (*core)->start(); !r) {
    return std::move(r).error();
  }
  return consumer;
}

PushConsumer::PushConsumer(std::shared_ptr<detail::ConsumerCore> core,
                           std::shared_ptr<detail::ClientCore> client) noexcept
    : client_(std::move(client)),
      core_(std::move(core)) {}

PushConsumer::PushConsumer(PushConsumer&&) noexcept = default;

PushConsumer& PushConsumer::operator=(PushConsumer&& other) noexcept {
  detail::replace_handle(*this, core_, client_, other.core_, other.client_);
  return *this;
}

PushConsumer::~PushConsumer() {
  detail::leave_with_listeners(core_, client_);
}

void PushConsumer::pause() {
  core_->pause();
}

void PushConsumer::resume() {
  core_->resume();
}

std::vector<Queue> PushConsumer::owned() const {
  return core_->owned();
}

Result<void> PushConsumer::subscribe(std::string_view topic, Subscription subscription) {
  return detail::hold(client_, core_)->subscribe(topic, subscription);
}

Result<void> PushConsumer::unsubscribe(std::string_view topic) {
  return detail::hold(client_, core_)->unsubscribe(topic);
}

Result<void> PushConsumer::set_allocator(const std::string& allocator, const std::string& options) {
  if (auto r = may_block(); !r) {
    return r;
  }
  return detail::hold(client_, core_)->replace_allocator(allocator, options);
}

Result<void> PushConsumer::close() {
  if (auto r = may_block(); !r) {
    return r;
  }
  return detail::hold(client_, core_)->close();
}

Task<Result<void>> PushConsumer::async_close() {
  return detail::awaited(client_, [core = core_] { return core->close(); });
}

}  // namespace tenon::sdk

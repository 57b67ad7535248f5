#include "tenon/sdk/producer.h"

#include "client/awaited.h"
#include "client/errors.h"
#include "client/handles.h"
#include "producer/producer_core.h"

#include "tenon/proto/properties.h"

namespace tenon::sdk {
namespace {

Result<std::shared_ptr<detail::ProducerCore>> open_producer_core(detail::ClientCore& client,
                                                                 ProducerOptions options,
                                                                 const AutoBatchOptions* batching) {
  auto core = detail::ProducerCore::create(client, std::move(options), batching);
  if (core) {
    if (auto r = client.add(*core); !r) {
      return std::move(r).error();
    }
  }
  return core;
}

Result<void> close_producer(detail::ProducerCore& core, std::chrono::milliseconds deadline) {
  const bool drained = core.drain(deadline);
  core.stop();
  if (!drained) {
    return make_error(Errc::kTimeout,
                      "sends or requests were in flight at the deadline of close()");
  }
  return {};
}

}  // namespace

int hash_queue(std::string_view key, std::size_t queue_count) noexcept {
  if (queue_count == 0) {
    return -1;
  }
  // Java: value = arg.hashCode() % n; if (value < 0) value = Math.abs(value)
  const int rest = proto::java_hash(key) % static_cast<int>(queue_count);
  return rest < 0 ? -rest : rest;
}

Result<Producer> Producer::open(Client& client, ProducerOptions options) {
  auto core = open_producer_core(*client.core_, std::move(options), nullptr);
  if (!core) {
    return std::move(core).error();
  }
  return Producer(std::move(*core), client.core_);
}

Result<Producer> Producer::open(Client& client,
                                ProducerOptions options,
                                AutoBatchOptions batching) {
  auto core = open_producer_core(*client.core_, std::move(options), &batching);
  if (!core) {
    return std::move(core).error();
  }
  return Producer(std::move(*core), client.core_);
}

Producer::Producer(std::shared_ptr<detail::ProducerCore> core,
                   std::shared_ptr<detail::ClientCore> client) noexcept
    : client_(std::move(client)),
      core_(std::move(core)) {}

Producer::Producer(Producer&&) noexcept = default;

Producer& Producer::operator=(Producer&& other) noexcept {
  detail::replace_handle(*this, core_, client_, other.core_, other.client_);
  return *this;
}

Producer::~Producer() {
  detail::leave_producer(core_, client_);
}

Result<Receipt> Producer::send(Message message, SendOptions options) {
  return core_->send(std::move(message), options);
}

void Producer::start(Message message, Callback done, const SendOptions& options) {
  core_->start(std::move(message), std::move(done), options, SendForm::kAsync);
}

void Producer::start_ref(const MessageRef& message, RefCallback done, const SendOptions& options) {
  core_->start_ref(message, std::move(done), options);
}

Result<void> Producer::send_oneway(Message message, SendOptions options) {
  return core_->send_oneway(std::move(message), options);
}

Result<std::vector<Receipt>> Producer::send_batch(std::span<const Message> messages,
                                                  SendOptions options,
                                                  std::vector<Receipt>* sent) {
  return core_->send_batch(messages, options, sent);
}

void Producer::start_batch(std::span<const Message> messages,
                           BatchCallback done,
                           const SendOptions& options,
                           std::vector<Receipt>* sent) {
  core_->start_batch(messages, std::move(done), options, SendForm::kAsync, sent);
}

Result<MessageView> Producer::request(Message message, SendOptions options) {
  return core_->request(std::move(message), options);
}

void Producer::start_request(Message message, ReplyCallback done, const SendOptions& options) {
  core_->start_request(std::move(message), std::move(done), options);
}

Result<Receipt> Producer::reply(const MessageView& request, Message answer, SendOptions options) {
  return core_->reply(request, std::move(answer), options);
}

Result<std::string> Producer::recall(std::string_view topic, std::string_view recall_handle) {
  return core_->recall(topic, recall_handle);
}

Result<std::vector<Queue>> Producer::queues(std::string_view topic) {
  return core_->queues(topic);
}

Result<void> Producer::flush(std::chrono::milliseconds deadline) {
  if (auto r = may_block(); !r) {
    return r;
  }
  if (!core_->drain(deadline)) {
    return make_error(Errc::kTimeout,
                      "sends or requests were in flight at the deadline of flush()");
  }
  return {};
}

Result<void> Producer::set_selector(const std::string& selector, const std::string& options) {
  if (auto r = may_block(); !r) {
    return r;
  }
  return core_->set_selector(selector, options);
}

Result<void> Producer::compress_batches(BatchCodec codec) {
  if (core_->batcher() == nullptr || codec > BatchCodec::kZstd) {
    return make_error(Errc::kInvalidArgument,
                      "compressed batches need automatic batching, and a known codec");
  }
  core_->batcher()->set_codec(codec);
  return {};
}

Result<void> Producer::close(std::chrono::milliseconds deadline) {
  if (auto r = may_block(); !r) {
    return r;
  }
  return close_producer(*core_, deadline);
}

Task<Result<void>> Producer::async_close(std::chrono::milliseconds deadline) {
  return detail::awaited(client_,
                         [core = core_, deadline] { return close_producer(*core, deadline); });
}

}  // namespace tenon::sdk

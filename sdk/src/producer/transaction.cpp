#include "tenon/sdk/transaction.h"

#include "client/awaited.h"
#include "client/errors.h"
#include "client/handles.h"
#include "producer/transaction_core.h"

#include <string>

namespace tenon::sdk {
namespace {

Result<void> close_transactions(detail::TransactionCore& core, std::chrono::milliseconds deadline) {
  const bool drained = core.drain(deadline);
  core.stop();
  if (!drained) {
    return make_error(Errc::kTimeout, "transactions were in flight at the deadline of close()");
  }
  return {};
}

}  // namespace

Result<TransactionProducer> TransactionProducer::start(
    Client& client,
    TransactionOptions options,
    std::function<TxState(const Message&, const Receipt&)> execute,
    std::function<TxState(const MessageView&)> check) {
  auto core = detail::TransactionCore::create(
      *client.core_, std::move(options), std::move(execute), std::move(check));
  if (!core) {
    return std::move(core).error();
  }
  if (auto r = client.core_->add((*core)->producer()); !r) {
    return std::move(r).error();
  }
  (*core)->keep(client.core_);
  client.core_->add(*core);
  return TransactionProducer(std::move(*core), client.core_);
}

TransactionProducer::TransactionProducer(std::shared_ptr<detail::TransactionCore> core,
                                         std::shared_ptr<detail::ClientCore> client) noexcept
    : client_(std::move(client)),
      core_(std::move(core)) {}

TransactionProducer::TransactionProducer(TransactionProducer&&) noexcept = default;

TransactionProducer& TransactionProducer::operator=(TransactionProducer&& other) noexcept {
  detail::replace_handle(*this, core_, client_, other.core_, other.client_);
  return *this;
}

TransactionProducer::~TransactionProducer() {
  detail::leave_with_listeners(core_, client_);
}

Result<TransactionReceipt> TransactionProducer::send(Message message, SendOptions options) {
  return core_->send(std::move(message), options);
}

Result<void> TransactionProducer::close(std::chrono::milliseconds deadline) {
  if (auto r = may_block(); !r) {
    return r;
  }
  return close_transactions(*core_, deadline);
}

Task<Result<void>> TransactionProducer::async_close(std::chrono::milliseconds deadline) {
  return detail::awaited(client_,
                         [core = core_, deadline] { return close_transactions(*core, deadline); });
}

void TransactionProducer::begin(Message message, Callback done, const SendOptions& options) {
  core_->start(std::move(message), std::move(done), options);
}

}  // namespace tenon::sdk

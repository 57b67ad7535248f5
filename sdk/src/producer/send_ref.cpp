// Sends that borrow their message, and receipts that borrow their strings.
#include "message/validate.h"
#include "producer/producer_core.h"

#include <utility>

namespace tenon::sdk {

/// A broker joins the ids of a batch by commas, and all are of one length. Empty if they are not.
std::string_view ReceiptRef::offset_id() const noexcept {
  const std::string_view ids = request_->offset_id;
  const std::size_t step = (ids.size() + 1) / count_;
  if (step * count_ != ids.size() + 1 || (count_ > 1 && ids[step - 1] != ',')) {
    return {};
  }
  return ids.substr(index_ * step, step - 1);
}

std::int64_t ReceiptRef::queue_offset() const noexcept {
  return request_->queue_offset < 0 ? -1
                                    : request_->queue_offset + static_cast<std::int64_t>(index_);
}

void ReceiptRef::copy_to(Receipt& out) const {
  out.id = id_;
  out.offset_id = offset_id();
  out.queue = queue();
  out.queue_offset = queue_offset();
  out.transaction_id = request_->transaction_id;
  out.region = request_->region;
  out.recall_handle.clear();
}

namespace detail {
namespace {

Message owned_message(const MessageRef& ref) {
  Message message{.topic = std::string(ref.topic),
                  .body = std::string(ref.body),
                  .tag = std::string(ref.tag),
                  .wait_store_ok = ref.wait_store_ok,
                  .flag = ref.flag};
  if (!ref.keys.empty()) {
    message.keys.emplace_back(ref.keys);
  }
  for (const auto& [name, value] : ref.properties) {
    message.properties.insert_or_assign(std::string(name), std::string(value));
  }
  return message;
}

}  // namespace

/// The batcher takes only topics that an earlier send has checked. Whatever is unusual or wrong goes
/// the way of a Message, which has the errors.
void ProducerCore::start_ref(const MessageRef& message,
                             Producer::RefCallback&& done,
                             const SendOptions& how) {
  if (batcher_ && options_.hooks.empty() && how.stop == nullptr && how.timeout.count() >= 0 &&
      (how.queue == nullptr || how.queue->topic == message.topic) &&
      !message.topic.starts_with('%') && !travels_alone(message) &&
      check_content(message, options_.max_body_bytes) && check_room(message.body.size())) {
    const std::string wire = names_.empty() ? std::string() : names_.wrap(message.topic);
    if (batcher_->add(
            names_.empty() ? message.topic : wire, message, done, how, SendForm::kAsync)) {
      return;
    }
  }
  auto tell = [done = std::move(done)](const Result<Receipt>& result) mutable {
    done(result ? Result<ReceiptRef>(ReceiptRef(*result, result->id, 0, 1))
                : Result<ReceiptRef>(result.error()));
  };
  start(owned_message(message), std::move(tell), how, SendForm::kAsync);
}

}  // namespace detail
}  // namespace tenon::sdk

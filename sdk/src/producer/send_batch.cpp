// Several messages in one request (spec: client §4.11).
#include "client/blocking.h"
#include "client/errors.h"
#include "message/message_text.h"
#include "message/validate.h"
#include "producer/producer_core.h"

#include "tenon/proto/properties.h"

#include <algorithm>
#include <optional>
#include <stop_token>

namespace tenon::sdk::detail {

/// A batch on its way: one request after another, so that its order holds.
struct ProducerCore::Batch {
  struct Request {
    std::string body{};
    std::string ids{};  ///< of its messages, with commas between them
    std::size_t framing_bytes = 0;
  };
  std::string topic{};  ///< as servers call it
  std::vector<Request> requests{};
  std::size_t next = 0;  ///< of requests
  Producer::BatchCallback done{};
  SendForm form = SendForm::kBlocking;
  bool wait_store_ok = true;
  std::vector<Receipt> receipts{};
  std::vector<Receipt>* sent = nullptr;
  // What SendOptions pointed to.
  std::chrono::milliseconds timeout{0};
  std::optional<std::stop_token> stop{};
  std::optional<Queue> queue{};
  std::optional<Selector> select{};
  Message first{};  ///< what `select` gets; only with it
  std::string sharding_key{};
};

Result<void> ProducerCore::check_batch(std::span<const Message> messages,
                                       const SendOptions& how) const {
  if (messages.empty()) {
    return make_error(Errc::kInvalidArgument, "a batch needs at least one message");
  }
  for (const Message& m : messages) {
    if (m.delay_level > 0 || m.delay.count() > 0 || m.deliver_at) {
      return make_error(Errc::kInvalidArgument, "TimeDelayLevel is not supported for batching");
    }
    if (m.topic.starts_with("%RETRY%")) {
      return make_error(Errc::kInvalidArgument, "Retry Group is not supported for batching");
    }
    if (m.topic != messages.front().topic) {
      return make_error(Errc::kInvalidArgument,
                        "The topic of the messages in one batch should be the same");
    }
    if (m.wait_store_ok != messages.front().wait_store_ok) {
      return make_error(Errc::kInvalidArgument,
                        "The waitStoreMsgOK of the messages in one batch should the same");
    }
    if (auto r = check_message(m, options_.max_body_bytes); !r) {
      return r;
    }
    if (auto r = check_hooks(m); !r) {
      return r;
    }
  }
  return check_options(messages.front(), how);
}

/// As few requests as the limit of their size allows.
Result<void> ProducerCore::encode(std::span<const Message> messages, Batch& batch) {
  for (const Message& m : messages) {
    std::string id(kMessageIdChars, '0');
    client_.message_ids().next(client_.now_ms(), id.data());
    std::string properties;
    put_properties(properties, m, id);
    if (auto r = check_properties_size(properties.size() + 1); !r) {
      return r;
    }
    const BatchPart part{.body = m.body, .properties = properties, .flag = m.flag};
    const std::size_t bytes = part.entry_bytes();
    if (bytes > options_.max_body_bytes) {
      return make_error(
          Errc::kMessageIllegal,
          "the message body size over max value, MAX: " + std::to_string(options_.max_body_bytes));
    }
    if (batch.requests.empty() ||
        batch.requests.back().body.size() + bytes > options_.max_body_bytes) {
      batch.requests.emplace_back();
    }
    Batch::Request& request = batch.requests.back();
    request.body.resize(request.body.size() + bytes);
    request.framing_bytes += bytes - m.body.size();
    part.write_entry(&request.body[request.body.size() - bytes]);
    request.ids += (request.ids.empty() ? "" : ",") + id;
  }
  return {};
}

void ProducerCore::start_batch(std::span<const Message> messages,
                               Producer::BatchCallback done,
                               const SendOptions& how,
                               SendForm form,
                               std::vector<Receipt>* sent) {
  std::vector<Message> copies;
  if (adds_properties()) {
    copies.assign(messages.begin(), messages.end());
    std::ranges::for_each(copies, [this](Message& m) { add_properties(m); });
    messages = copies;
  }
  auto batch = std::make_shared<Batch>();
  Result<void> checked = check_batch(messages, how);
  if (checked) {
    auto topic = wire_topic(messages.front().topic);
    checked = topic ? encode(messages, *batch) : std::move(topic).error();
    batch->topic = topic ? std::move(*topic) : std::string();
  }
  if (checked && form == SendForm::kAsync) {
    std::size_t bytes = 0;
    for (const Batch::Request& request : batch->requests) {
      bytes += request.body.size();
    }
    checked = check_room(bytes);
  }
  if (!checked) {
    count_failed(1);
    done(std::move(checked).error());
    return;
  }
  batch->done = std::move(done);
  batch->form = form;
  batch->wait_store_ok = messages.front().wait_store_ok;
  batch->sent = sent;
  batch->timeout = how.timeout;
  if (how.stop != nullptr) {
    batch->stop = *how.stop;
  }
  batch->sharding_key = how.sharding_key;
  if (how.queue != nullptr) {
    batch->queue = *how.queue;
  } else if (how.select != nullptr) {
    batch->select = *how.select;
    batch->first = messages.front();
  }
  in_flight_.fetch_add(1);  // until the last request has ended: drain() sees no gap between two
  send_next(batch);
}

void ProducerCore::send_next(const std::shared_ptr<Batch>& batch) {
  Batch::Request& request = batch->requests[batch->next++];
  SendOptions how;
  how.timeout = batch->timeout;
  how.stop = batch->stop ? &*batch->stop : nullptr;
  how.queue = batch->queue ? &*batch->queue : nullptr;
  how.select = batch->select ? &*batch->select : nullptr;
  how.sharding_key = batch->sharding_key;
  SendOp* op = begin(
      batch->form,
      batch->topic,
      [this, batch](Result<Receipt> r) { on_stored(batch, std::move(r)); },
      how,
      request.body.size());
  place(*op, how);
  op->id = std::move(request.ids);
  put_property(op->properties, proto::prop::kWait, batch->wait_store_ok ? "true" : "false");
  put_property(op->properties, proto::prop::kInstanceId, names_.name());
  op->header.properties = op->properties;
  op->header.batch = true;
  op->framing_bytes = request.framing_bytes;
  op->body = std::move(request.body);
  if (batch->select) {
    op->deferred = std::make_unique<SendOp::Deferred>(
        SendOp::Deferred{std::move(batch->first), std::move(*batch->select)});
  }
  submit(op);
}

void ProducerCore::on_stored(const std::shared_ptr<Batch>& batch, Result<Receipt> receipt) {
  if (receipt) {
    if (batch->select) {  // chosen once, for all of it
      batch->queue = receipt->queue;
      batch->select.reset();
    }
    if (batch->sent != nullptr) {
      batch->sent->push_back(*receipt);
    }
    batch->receipts.push_back(std::move(*receipt));
    if (batch->next < batch->requests.size()) {
      send_next(batch);
      return;
    }
  }
  in_flight_.fetch_sub(1);
  if (receipt) {
    batch->done(std::move(batch->receipts));
  } else {
    batch->done(std::move(receipt).error());
  }
}

Result<std::vector<Receipt>> ProducerCore::send_batch(std::span<const Message> messages,
                                                      const SendOptions& how,
                                                      std::vector<Receipt>* sent) {
  return wait_for<std::vector<Receipt>>([&](Producer::BatchCallback done) {
    start_batch(messages, std::move(done), how, SendForm::kBlocking, sent);
  });
}

}  // namespace tenon::sdk::detail

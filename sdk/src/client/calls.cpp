#include "client/calls.h"

#include "client/blocking.h"
#include "client/errors.h"

#include <utility>

namespace tenon::sdk {

proto::Command make_request(proto::RequestCode::Value code) {
  proto::Command c;
  c.code = code;
  c.language = proto::Language::kCpp;
  return c;
}

proto::Command queue_request(proto::RequestCode::Value code, const Queue& queue) {
  proto::Command c = make_request(code);
  c.set("topic", queue.topic);
  c.set("queueId", static_cast<std::int64_t>(queue.id));
  c.set("bname", queue.broker);
  return c;
}

void Calls::start(std::string_view address,
                  proto::Command command,
                  std::chrono::milliseconds timeout,
                  CommandCallback done,
                  std::chrono::milliseconds connect_wait) {
  if (on_probe_ && (command.code == proto::RequestCode::kHeartBeat ||
                    command.code == proto::RequestCode::kGetRouteinfoByTopic)) {
    done = [this, server = std::string(address), then = std::move(done)](Result<proto::Command> r) {
      on_probe_(server, r);
      then(std::move(r));
    };
  }
  const net::RpcEncoder encode = [&command](std::string& out, std::int32_t opaque) {
    command.opaque = opaque;
    command.encode(out);
  };
  rpc_.call(
      address,
      encode,
      timeout,
      [done = std::move(done),
       address = std::string(address)](tenon::Result<net::RpcAnswer> answer) {
        if (answer.has_error()) {
          done(from_call(answer.error(), address));
        } else {
          done(proto::Command::from(*answer.value().command));
        }
      },
      0,
      connect_wait);
}

Result<proto::Command> Calls::ask(std::string_view address,
                                  proto::Command command,
                                  std::chrono::milliseconds timeout) {
  return wait_for<proto::Command>(
      [&](CommandCallback done) { start(address, std::move(command), timeout, std::move(done)); });
}

Result<proto::Command> Calls::ask_ok(std::string_view address,
                                     proto::Command command,
                                     std::chrono::milliseconds timeout) {
  auto answer = ask(address, std::move(command), timeout);
  if (answer && answer->code != proto::ResponseCode::kSuccess) {
    return from_answer(answer->code, answer->remark, address);
  }
  return answer;
}

void Calls::oneway(std::string_view address, proto::Command command) {
  command.flag |= proto::kFlagOneway;
  rpc_.oneway(address, [&command](std::string& out, std::int32_t opaque) {
    command.opaque = opaque;
    command.encode(out);
  });
}

}  // namespace tenon::sdk

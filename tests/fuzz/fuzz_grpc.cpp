// What a client writes to tenon.service.grpc after the HTTP/2 preface: frames, headers, gRPC messages
// and the sends in them. The same bytes are also tried as a receipt handle and the like.
#include "convert.h"
#include "http2_session.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

using namespace tenon;
using namespace tenon::service_grpc;

namespace {

void convert_sends(std::string_view bytes) {
  TENON_CHECK(bytes_beside_bodies(bytes) <= bytes.size(), "bodies are larger than the request");
  pb::SendMessageRequest request;
  if (!request.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return;
  }
  for (const pb::Message& sent : request.messages()) {
    SendFields fields;
    if (check_topic(sent.topic().name()).failed() ||
        to_send_fields(sent, {.delay_max_ms = 1000}, 0, fields).failed()) {
      continue;
    }
    proto::MessageView record;
    record.sys_flag = fields.sys_flag;
    record.body = as_bytes(sent.body());
    record.properties = fields.properties;
    pb::Message back;
    to_message(record, 1 << 16, back);
    TENON_CHECK(back.system_properties().message_id() == sent.system_properties().message_id() &&
                    back.system_properties().tag() == sent.system_properties().tag() &&
                    back.user_properties_size() <= sent.user_properties_size(),
                "a property was forged or lost");
  }
}

/// Echoes each request. Receives are held, so that resets and the end of the connection meet them.
class Echo final : public CallHandler {
 public:
  void on_request(const CallPtr& call, std::string_view request, Charge charge) override {
    TENON_CHECK(call->is_open(), "a request on a closed call");
    convert_sends(request);
    std::ranges::copy(request, call->add_message(request.size()));
    if (call->metadata().method == Method::kReceiveMessage) {
      call->on_cancel = [raw = call.get()] { raw->finish(GrpcStatus::kOk); };
      held_.emplace_back(call, std::move(charge));
    } else if (call->metadata().method != Method::kTelemetry) {
      call->finish(GrpcStatus::kInternal, call->metadata().client_id);
    }
  }
  void on_limit_exceeded(Call& call, Limit /*limit*/) override { call.add_message(0); }
  std::size_t send_max_bytes() const override { return 1 << 20; }

 private:
  std::vector<std::pair<CallPtr, Charge>> held_{};
};

void converse(MemoryPool& pool, std::string_view bytes, std::size_t piece) {
  Echo handler;
  Http2Session session(handler, std::make_shared<Budget>(pool), [] {});
  std::string out;
  bool alive = session.receive("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").empty();
  for (; alive && !bytes.empty(); bytes.remove_prefix(std::min(piece, bytes.size()))) {
    out.clear();
    alive =
        session.receive(bytes.substr(0, piece)).empty() && session.take_output(out, 512).empty();
  }
  if (alive && session.tick(mono_ms() + 5000).empty()) {
    session.drain();
    session.take_output(out, SIZE_MAX);
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  MemoryPool pool{.max_bytes = 64 << 10};
  converse(pool, bytes, size % 2 == 0 ? size : 7);
  TENON_CHECK(pool.used_bytes == 0, "{} bytes stay charged", pool.used_bytes);

  convert_sends(bytes);
  if (const auto handle = parse_receipt_handle(bytes)) {
    TENON_CHECK(handle->broker_name.find(' ') == std::string_view::npos, "not a broker name");
  }
  if (const auto id = parse_transaction_id(bytes)) {
    const std::string text = to_string(*id);
    TENON_CHECK(to_string(parse_transaction_id(text).value()) == text, "the id has changed");
  }
  (void)broker_of_recall_handle(bytes);
  return 0;
}

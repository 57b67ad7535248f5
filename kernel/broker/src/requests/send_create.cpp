// Sends that need a topic created. A worker does that, because the topic must be durable before a send
// is acknowledged. Later sends to the same topic wait behind the first; other topics go on.
#include "requests/remarks.h"
#include "requests/send.h"

#include "tenon/base/log.h"

#include <exception>
#include <utility>

namespace tenon::broker {

void SendProcessor::create_topic_then_again(IoState& io,
                                            const Request& request,
                                            const SendHeader& header,
                                            int attempt) {
  std::int32_t sys_flag = 0;
  if (header.unit_mode) {
    sys_flag = header.topic.starts_with(kRetryPrefix) ? 2 : 1;
  }
  create_then_again(io,
                    request,
                    header.topic,
                    attempt,
                    [this,
                     topic = std::string(header.topic),
                     model = std::string(header.default_topic),
                     queues = header.default_queue_count,
                     sys_flag] { s_.topics.create_for_send(topic, model, queues, sys_flag); });
}

void SendProcessor::create_dlq_then_again(
    IoState& io, const Request& request, const SendHeader& header, std::string dlq, int attempt) {
  create_then_again(io, request, header.topic, attempt, [this, dlq = std::move(dlq)] {
    s_.topics.add_if_absent({.name = dlq, .read_queue_count = 1, .write_queue_count = 1},
                            Topics::Publish::kOnceDurable);
    if (const auto written = s_.topics.persist(); written.has_error()) {
      log_error("broker", "topics not written reason=\"{}\"", written.error().detail);
    }
  });
}

/// The next attempt finds the topic, or rejects the send.
void SendProcessor::create_then_again(IoState& io,
                                      const Request& request,
                                      std::string_view topic,
                                      int attempt,
                                      std::function<void()> create) {
  const auto task = [this,
                     &io,
                     &thread = request.connection->io_thread(),
                     name = std::string(topic),
                     attempt,
                     create = std::move(create)] {
    try {
      create();
    } catch (const std::exception& e) {
      log_error("broker", "topic not created topic={} reason=\"{}\"", name, e.what());
    }
    thread.post([this, &io, name, attempt] { serve_line(io, name, attempt + 1); });
  };
  if (!s_.workers.post(Workers::Lane::kAdmin, task)) {
    refuse(request, proto::ResponseCode::kSystemBusy, remark::kOverload);
    return;
  }
  SendLine& line = io.lines.try_emplace(std::string(topic), SendLine{.pass = s_.log.extend_pass()})
                       .first->second;
  line.sends.emplace_front(request);
  line.creating = true;
  ++io.lined_up;
}

bool SendProcessor::lines_up(IoState& io, const Request& request, std::string_view topic) const {
  const auto line = io.lines.find(topic);
  if (line == io.lines.end() || !line->second.creating) {
    return false;
  }
  if (io.lined_up >= s_.config.admin_queue_max) {
    refuse(request, proto::ResponseCode::kSystemBusy, remark::kOverload);
  } else {
    line->second.sends.emplace_back(request);
    ++io.lined_up;
  }
  return true;
}

/// @param attempt  of the first send
void SendProcessor::serve_line(IoState& io, const std::string& topic, int attempt) {
  io.refresh();
  io.late_ms = 0;
  SendLine& line = io.lines[topic];
  for (line.creating = false; !line.creating && !line.sends.empty(); attempt = 0) {
    const HeldRequest held = std::move(line.sends.front());
    line.sends.pop_front();
    --io.lined_up;
    try {
      add(io, held.view(), attempt);
    } catch (const std::exception& e) {
      fail(held.view(), e.what());
    }
    flush(io, held.connection, held.keep);
    if (held.connection->is_open()) {
      held.connection->flush();
    }
  }
  if (line.sends.empty()) {
    io.lines.erase(topic);
  }
}

}  // namespace tenon::broker

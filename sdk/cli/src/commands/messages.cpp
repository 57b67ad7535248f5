#include "commands/messages.h"

#include "remote/explain.h"

#include "tenon/base/endian.h"
#include "tenon/base/escape.h"
#include "tenon/base/text.h"
#include "tenon/ops/changes.h"
#include "tenon/proto/base64.h"
#include "tenon/proto/properties.h"

#include <fmt/format.h>

#include <string_view>

#include <unistd.h>

namespace tenon::app {
namespace {

/// Longest part of a body that is shown on a terminal.
constexpr std::size_t kShownBytes = 200;

/// A file or a pipe gets all of it: it may be the only copy that anybody reads.
std::string body_text(const ops::Message& message) {
  static const bool shortens = ::isatty(STDOUT_FILENO) == 1;
  if (message.binary) {
    return fmt::format("{}{}{}",
                       ops::counted(message.body_bytes, "byte"),
                       message.damaged ? " that cannot be decompressed" : "",
                       shortens ? "" : " base64=" + proto::base64(as_bytes(message.body)));
  }
  std::string_view shown =
      std::string_view(message.body).substr(0, shortens ? kShownBytes : message.body.size());
  while (!is_utf8(shown)) {  // cut inside a character
    shown.remove_suffix(1);
  }
  return quote_text(std::string(shown) + (shown.size() < message.body_bytes ? "…" : ""));
}

std::string message_line(const ops::Message& message, std::string_view state) {
  std::string out = fmt::format("{}:{} offset={} id={}",
                                escape_controls(message.broker),
                                message.queue,
                                message.offset,
                                quote_if_needed(message.id()));
  if (const std::string_view tag = message.property(proto::prop::kTags); !tag.empty()) {
    out += " tag=" + quote_if_needed(tag);
  }
  if (const std::string_view keys = message.property(proto::prop::kKeys); !keys.empty()) {
    out += " keys=" + quote_text(keys);
  }
  if (message.is_dead_letter()) {
    out += fmt::format(" attempts={}", message.attempts());
  } else if (message.reconsume_times > 0) {
    out += fmt::format(" attempt={}", std::int64_t{message.reconsume_times} + 1);
  }
  if (!state.empty()) {
    out += fmt::format(" state={}", state);
  }
  return out + " body=" + body_text(message);
}

}  // namespace

void add_body_format(CLI::App& command, Context& context, BodyFormat& format) {
  const auto without_json = [&context](const std::string& /*value*/) {
    return context.json ? std::string("excludes --json") : std::string();
  };
  CLI::Option* raw =
      command.add_flag("--raw", format.raw, "Write the bodies byte for byte, and nothing else")
          ->check(without_json);
  command.add_flag("--lines", format.lines, "As --raw, with a newline after each body")
      ->excludes(raw)
      ->check(without_json);
}

ops::Message copy_message(const sdk::MessageView& view) {
  const std::string_view body = view.damaged() ? view.raw_body() : view.body();
  ops::Message message{.broker = std::string(view.broker()),
                       .topic = std::string(view.topic()),
                       .queue = view.queue_id(),
                       .offset = view.queue_offset(),
                       .offset_id = view.offset_id(),
                       .born_ms = epoch_ms(view.born_time()),
                       .born_host = view.born_host(),
                       .store_ms = epoch_ms(view.store_time()),
                       .reconsume_times = view.reconsume_times(),
                       .body = std::string(body),
                       .body_bytes = body.size(),
                       .binary = view.damaged() || !is_utf8(body),
                       .damaged = view.damaged()};
  for (const auto& [name, value] : view.properties()) {
    proto::append_property(message.properties, name, value);
  }
  return message;
}

std::string message_output(const Context& context,
                           const BodyFormat& format,
                           const ops::Message& message,
                           std::string_view state) {
  if (format.raw || format.lines) {
    if (message.damaged) {
      fail(sdk::Errc::kBadAnswer,
           fmt::format("the body of message {} cannot be decompressed", message.id()));
    }
    return message.body + (format.lines ? "\n" : "");
  }
  if (!context.json) {
    return message_line(message, state) + '\n';
  }
  Json json;
  ops::write_message(json.begin_object().writer(), message);
  if (!state.empty()) {
    json.field("state", state);
  }
  return escape_controls(json.end_object().text()) + '\n';
}

}  // namespace tenon::app

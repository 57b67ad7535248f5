#include "remote/explain.h"

#include "tenon/base/escape.h"
#include "tenon/base/name_servers.h"
#include "tenon/base/text.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/remark_kind.h"

#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <utility>

namespace tenon::app {
namespace {

/// RocketMQ's remarks end with a link to its FAQ, or with a stack trace.
std::string_view first_line(std::string_view remark) {
  return trim_blanks(remark.substr(0, remark.find('\n')));
}

/// OpenSSL's words for an untrusted server, for which sdk::Error has no code; else empty.
std::string_view certificate_problem(const sdk::Error& error) {
  // These quote what the user has typed.
  if (error.response >= 0 || error.is(sdk::Errc::kNotFound) ||
      error.is(sdk::Errc::kInvalidArgument)) {
    return {};
  }
  const std::string_view remark = error.remark;
  return remark.substr(std::min(remark.find("certificate verify failed"), remark.size()));
}

std::string plain_words(const sdk::Error& error, const Access& access) {
  using sdk::Errc;
  const std::string_view remark = error.response >= 0 ? first_line(error.remark) : error.remark;
  const std::string server = error.broker.empty() ? "the server" : error.broker;
  const std::string_view last_word = remark.substr(remark.rfind(' ') + 1);
  const std::string_view tls_hint = access.tls.enabled ? "" : "; if it demands TLS, add --tls";
  if (const std::string_view problem = certificate_problem(error); !problem.empty()) {
    return fmt::format(
        "{} is not trusted: {}; see --tls-ca and --tls-server-name", server, problem);
  }
  const proto::RemarkKind kind = proto::remark_kind(remark);
  if (kind == proto::RemarkKind::kNoTagInFilter) {
    return "the filter names no tag; write it as \"TagA || TagB\"";
  }
  if (kind == proto::RemarkKind::kNoOffsetsToReset) {
    return "the consumer group has no offsets of this topic to reset";
  }
  if (error.is(Errc::kNoNameServer)) {
    const std::string_view start = dev_hint(access);
    return fmt::format(
        "no name server answers at {} ({}); {}{}name it with --namesrv or NAMESRV_ADDR{}",
        access.namesrv,
        remark,
        start,
        start.empty() ? "" : ", or ",
        tls_hint);
  }
  if (error.is(Errc::kNoRoute)) {
    return fmt::format(
        "no broker takes messages for topic {}: it does not exist, is read-only, or has no master",
        last_word);
  }
  if (error.response == proto::ResponseCode::kTopicNotExist &&
      kind == proto::RemarkKind::kNoTopicRoute) {
    return fmt::format("topic {} does not exist", last_word);
  }
  if (error.is(Errc::kUnconfirmed)) {
    return fmt::format("{}: {}; it may be delivered or lost", server, remark);
  }
  if (error.response >= 0) {
    const bool anonymous = access.credentials.empty() && proto::asks_for_credentials(error.remark);
    return fmt::format("{} rejected the request (code {}): {}{}",
                       server,
                       error.response,
                       remark,
                       anonymous ? "; give an account with --credentials-file" : "");
  }
  if (error.is(Errc::kConnect)) {
    return fmt::format("cannot connect to {}: {}", server, remark);
  }
  if (error.is(Errc::kClosed)) {
    return fmt::format("{} closed the connection ({}){}", server, remark, tls_hint);
  }
  if (error.is(Errc::kTimeout) && !error.broker.empty()) {
    return fmt::format("{} did not respond in time: {}", server, remark);
  }
  return error.broker.empty() && !remark.empty() ? std::string(remark) : error.text();
}

}  // namespace

std::string explain(const sdk::Error& error, const Access& access) {
  return escape_controls(plain_words(error, access));
}

std::string explain(const proto::Command& refusal,
                    const std::string& address,
                    const Access& access) {
  return explain({.code = make_error_code(sdk::Errc::kRefused),
                  .response = refusal.code,
                  .remark = refusal.remark,
                  .broker = address},
                 access);
}

std::string_view dev_hint(const Access& access) {
  const auto is_local = [](const std::string& address) {
    return address.starts_with("127.") || address.starts_with("localhost:") ||
           address.starts_with("[::1]:");
  };
  return std::ranges::all_of(split_name_servers(access.namesrv), is_local)
             ? "start a name server and a broker with `tenon dev`"
             : "";
}

void fail(sdk::Errc code, std::string text) {
  throw sdk::ResultError({.code = make_error_code(code), .remark = std::move(text)});
}

}  // namespace tenon::app

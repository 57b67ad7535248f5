// From the libraries' errors and the servers' answers to the SDK's Error.
#pragma once

#include "tenon/base/result.h"
#include "tenon/proto/command.h"
#include "tenon/sdk/result.h"

#include <string>
#include <string_view>

namespace tenon::sdk {

inline Error make_error(Errc code, std::string remark, std::string_view broker = {}) {
  Error e;
  e.code = make_error_code(code);
  e.remark = std::move(remark);
  e.broker = std::string(broker);
  return e;
}

/// The same error, whose remark ends with what it is about.
inline Error about(Error error,
                   std::string_view group,
                   std::string_view topic,
                   std::string_view message_id = {}) {
  error.remark.append(" (group ").append(group).append(", topic ").append(topic);
  error.remark.append(message_id.empty() ? "" : ", message ").append(message_id).append(")");
  return error;
}

/// Failure of a remote call: what net::RpcCallback documents.
Error from_call(const tenon::Error& e, std::string_view broker);
/// An answer with a code other than success.
Error from_answer(std::int32_t code, std::string_view remark, std::string_view broker);
/// The same of a send, whose message may be stored all the same.
Error from_send_answer(std::int32_t code, std::string_view remark, std::string_view broker);
/// Whether a server has rejected the account, or its right to do this.
bool is_access_denied(const Error& error) noexcept;
/// Anything else: plug-in host, codecs.
Error from_base(const tenon::Error& e, Errc code);

}  // namespace tenon::sdk

#include "status.h"

#include "tenon/base/escape.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/remark_kind.h"

#include <fmt/format.h>

namespace tenon::service_grpc {
namespace {

pb::Code code_of(std::int32_t remoting_code) {
  using Code = proto::ResponseCode;
  switch (remoting_code) {
    case Code::kSystemBusy:
    case Code::kFlowControl:
    case Code::kPollingFull:
      return pb::TOO_MANY_REQUESTS;
    case Code::kRequestCodeNotSupported:
      return pb::NOT_IMPLEMENTED;
    case Code::kFlushDiskTimeout:
      return pb::MASTER_PERSISTENCE_TIMEOUT;
    case Code::kSlaveNotAvailable:
      return pb::HA_NOT_AVAILABLE;
    case Code::kFlushSlaveTimeout:
      return pb::SLAVE_PERSISTENCE_TIMEOUT;
    case Code::kMessageIllegal:
    case Code::kInvalidParameter:
    case Code::kIllegalOperation:
      return pb::BAD_REQUEST;
    case Code::kNoPermission:
      return pb::FORBIDDEN;
    case Code::kTopicNotExist:
      return pb::TOPIC_NOT_FOUND;
    case Code::kSubscriptionParseFailed:
      return pb::ILLEGAL_FILTER_EXPRESSION;
    case Code::kSubscriptionGroupNotExist:
      return pb::CONSUMER_GROUP_NOT_FOUND;
    case Code::kNoMessage:
      return pb::INVALID_RECEIPT_HANDLE;
    case Code::kLmqQuotaExceeded:
      return pb::LITE_TOPIC_QUOTA_EXCEEDED;
    case Code::kLiteSubscriptionQuotaExceeded:
      return pb::LITE_SUBSCRIPTION_QUOTA_EXCEEDED;
    case kTimedOut:
      return pb::PROXY_TIMEOUT;
    default:
      return pb::INTERNAL_SERVER_ERROR;
  }
}

}  // namespace

void Status::write_to(pb::Status& out) const {
  out.set_code(code);
  if (code == pb::OK) {
    out.set_message("OK");
    return;
  }
  // A client cannot read a response with a text that is not UTF-8.
  out.set_message(text.empty() ? pb::Code_Name(code) : escape_non_utf8(text));
}

Status status_of(std::int32_t code, std::string_view remark) {
  if (code == proto::ResponseCode::kSuccess) {
    return {};
  }
  if (const auto reason = proto::denial_reason(remark)) {
    return {pb::UNAUTHORIZED, std::string(*reason)};
  }
  return {code_of(code),
          remark.empty() ? fmt::format("the broker responded with code {}", code)
                         : std::string(remark)};
}

}  // namespace tenon::service_grpc

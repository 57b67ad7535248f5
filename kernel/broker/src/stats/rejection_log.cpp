#include "stats/rejection_log.h"

#include "tables/limits.h"
#include "util/hashing.h"

#include "tenon/base/log.h"
#include "tenon/proto/codes.h"
#include "tenon/proto/remark_kind.h"

#include <boost/container_hash/hash.hpp>

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

/// Look-ups that find nothing, and what clients meet while they start or rebalance.
bool is_routine_response(std::int32_t request, std::int32_t response) noexcept {
  switch (response) {
    case proto::ResponseCode::kSuccess:
    case proto::ResponseCode::kQueryNotFound:
    case proto::ResponseCode::kSubscriptionNotExist:
    case proto::ResponseCode::kSubscriptionNotLatest:
    case proto::ResponseCode::kConsumerNotOnline:
      return true;
    default:
      return request == proto::RequestCode::kViewBrokerStatsData ||
             request == proto::RequestCode::kGetConsumerListByGroup ||
             request == proto::RequestCode::kGetProducerConnectionList ||
             request == proto::RequestCode::kGetTopicConfig ||
             request == proto::RequestCode::kGetRoster ||
             ((request == proto::RequestCode::kGetRetention ||
               request == proto::RequestCode::kAuthListUser) &&
              response == proto::ResponseCode::kRequestCodeNotSupported);
  }
}

std::string_view advice_for_unserved(std::int32_t request) noexcept {
  using R = proto::RequestCode;
  switch (request) {
    case R::kPopMessage:
    case R::kAckMessage:
    case R::kBatchAckMessage:
    case R::kPeekMessage:
    case R::kChangeMessageInvisibletime:
    case R::kNotification:
    case R::kPollingInfo:
    case R::kSetMessageRequestMode:
    case R::kGetAllMessageRequestMode:
      return "POP consumption is not supported without tenon.feature.pop; take it out of without "
             "in [plugins]";
    case R::kQueryAssignment:
      return "broker-side queue assignment needs tenon.feature.pop, so this consumer gets no "
             "queues; load it, or start the consumer with setClientRebalance(true)";
    case R::kPullMessage:
    case R::kLitePullMessage:
      return "the fast port (port - 2) serves no pulls; connect to the main port";
    case R::kUpdateAndCreateAclConfig:
    case R::kDeleteAclConfig:
    case R::kGetBrokerClusterAclInfo:
    case R::kUpdateGlobalWhiteAddrsConfig:
    case R::kGetBrokerClusterAclConfig:
    case R::kAuthCreateUser:
    case R::kAuthUpdateUser:
    case R::kAuthDeleteUser:
    case R::kAuthGetUser:
    case R::kAuthListUser:
    case R::kAuthCreateAcl:
    case R::kAuthUpdateAcl:
    case R::kAuthDeleteAcl:
    case R::kAuthGetAcl:
    case R::kAuthListAcl:
    case R::kExplainAccess:
      return "this broker has no ACL accounts to administer";
    case R::kRegisterBroker:
    case R::kGetRouteinfoByTopic:
    case R::kGetBrokerClusterInfo:
    case R::kGetAllTopicListFromNameserver:
      return "this is a request for a name server; give the client the name server's address, not "
             "the broker's";
    default:
      return "this RocketMQ feature is not supported; turn it off in the client or tool";
  }
}

/// What RocketMQ's remarks, which clients know and which therefore stay, leave unsaid.
std::string_view advice_for(std::int32_t request, std::int32_t response) noexcept {
  switch (response) {
    case proto::ResponseCode::kRequestCodeNotSupported:
      return advice_for_unserved(request);
    case proto::ResponseCode::kSystemBusy:
      return "the broker is overloaded or its disk is slow; reduce the load, or raise the "
             "*_queue_max and wait_in_*_queue_ms settings";
    case proto::ResponseCode::kMessageIllegal:
      return "unless a plug-in has rejected it: send less, or raise message_max_bytes, "
             "properties_max_bytes or timer_max_delay_sec; a batch cannot be delayed or "
             "transactional";
    case proto::ResponseCode::kNoPermission:
      return "unless the topic is the broker's own or a feature's: check the broker's permission "
             "and reject_transaction_message, the topic's perm and the group's consumeEnable and "
             "consumeBroadcastEnable";
    case proto::ResponseCode::kTopicNotExist:
      return "create the topic; a send does so if auto_create_topic is on and limits.topics_max "
             "and limits.queues_max are not reached";
    case proto::ResponseCode::kSubscriptionGroupNotExist:
      return "create the group; a consumer does so if auto_create_group is on, the name has 1 to "
             "255 bytes and limits.groups_max is not reached";
    case proto::ResponseCode::kSubscriptionParseFailed:
    case proto::ResponseCode::kFilterDataNotExist:
      return "correct the consumer's filter expression, and check that a filter plug-in for its "
             "type is loaded";
    default:
      return {};
  }
}

/// The words before the first name or number: the same for all rejections of one kind.
std::string_view leading_words(std::string_view remark) noexcept {
  return remark.substr(0, std::min<std::size_t>(remark.find_first_of("0123456789[<'\":,"), 48));
}

}  // namespace

bool RejectionLog::make_room_locked(std::uint64_t now_ns) {
  if (now_ns < full_until_ns_) {
    return false;
  }
  std::erase_if(causes_, [now_ns](const auto& cause) { return cause.second.next_ns <= now_ns; });
  if (causes_.size() < kCausesMax) {
    return true;
  }
  full_until_ns_ = now_ns + kRepeatNs;
  log_warn("broker",
           "requests are rejected for {} pairs of peer and cause; further ones are not logged for "
           "ten minutes",
           kCausesMax);
  return false;
}

void RejectionLog::count(std::int32_t response_code, std::uint64_t requests) {
  const std::scoped_lock lock(mutex_);
  totals_[response_code] += requests;
}

std::map<std::int32_t, std::uint64_t> RejectionLog::totals() {
  const std::scoped_lock lock(mutex_);
  return totals_;
}

void RejectionLog::note(const proto::HostAddr& peer,
                        std::int32_t request_code,
                        std::int32_t response_code,
                        std::string_view remark) {
  if (is_routine_response(request_code, response_code)) {
    return;
  }
  std::size_t key = TextHash{}(leading_words(remark));
  boost::hash_combine(key, boost::hash_range(peer.ip.begin(), peer.ip.end()));
  boost::hash_combine(key, request_code);
  boost::hash_combine(key, response_code);
  const std::uint64_t now_ns = clock_.mono_ns();
  std::uint64_t requests = 0;
  {
    const std::scoped_lock lock(mutex_);
    ++totals_[response_code];
    if (causes_.size() >= kCausesMax && !causes_.contains(key) && !make_room_locked(now_ns)) {
      return;
    }
    Cause& cause = causes_[key];
    ++cause.unlogged;
    if (now_ns < cause.next_ns) {
      return;
    }
    cause.next_ns = now_ns + kRepeatNs;
    requests = std::exchange(cause.unlogged, 0);
  }
  const std::string_view advice = advice_for(request_code, response_code);
  log_warn("broker",
           "request rejected peer={} request={} response={} count={} reason=\"{}{}{}\"",
           proto::to_string(peer),
           request_code,
           response_code,
           requests,
           excerpt(proto::without_faq_link(remark), 600),
           advice.empty() ? "" : ": ",
           advice);
}

}  // namespace tenon::broker

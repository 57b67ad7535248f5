#include "check_back.h"

#include "tenon/plugin/views.hpp"
#include "tenon/proto/codes.h"
#include "tenon/record/convert.h"

#include <array>
#include <cstddef>
#include <string>

namespace tenon::feature {

bool CheckBack::online(std::string_view group) const {
  return api_.producer(api_.ctx, plugin::str(group), nullptr, nullptr) >= 0;
}

CheckBack::Producer CheckBack::next(const Half& half, bool& busy) const {
  tenon_record message{};
  message.topic = plugin::str(half.record.topic);
  message.properties = record::bytes_of(half.record.properties);
  message.uniq_key = plugin::str(half.uniq_key);
  message.reconsume_times = static_cast<std::int32_t>(half.checks);
  std::uint64_t connection = 0;
  const tenon_status status =
      api_.producer(api_.ctx, plugin::str(half.group), &message, &connection);
  busy = status == TENON_BUSY;
  return status < 0 ? Producer{} : connection;
}

void CheckBack::send(std::uint64_t producer,
                     const Half& half,
                     const proto::MessageRecord& copy) const {
  proto::MessageRecord shown = copy;
  shown.topic = half.real_topic;
  shown.queue_id = half.real_queue_id;
  std::string body(proto::encoded_message_bytes(shown), '\0');
  proto::encode_message(shown, reinterpret_cast<std::byte*>(body.data()));

  const std::string phys = std::to_string(copy.phys_offset);
  const std::string offset = std::to_string(copy.queue_offset);
  const std::string id = proto::offset_message_id(copy.store_host, copy.phys_offset);
  using plugin::str;
  const std::array<tenon_kv, 7> fields{{{str("bname"), str(broker_name_)},
                                        {str("topic"), str(half.real_topic)},
                                        {str("commitLogOffset"), str(phys)},
                                        {str("msgId"), str(half.uniq_key)},
                                        {str("tranStateTableOffset"), str(offset)},
                                        {str("offsetMsgId"), str(id)},
                                        {str("transactionId"), str(half.uniq_key)}}};
  tenon_request request{};
  request.size = sizeof request;
  request.code = proto::RequestCode::kCheckTransactionState;
  request.fields = fields.data();
  request.field_count = fields.size();
  request.body = record::bytes_of(body);
  api_.notify(api_.ctx, str(half.group), producer, &request);
}

}  // namespace tenon::feature

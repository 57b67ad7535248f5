#include "queue_reader.h"

#include "tenon/plugin/views.hpp"
#include "tenon/proto/command.h"
#include "tenon/proto/properties.h"

#include <algorithm>
#include <exception>

namespace tenon::pop {
namespace {

/// -1 if the record does not name the queue.
std::int64_t lmq_offset(std::string_view properties, std::string_view lmq) {
  auto names = proto::find_property(properties, proto::prop::kInnerMultiDispatch).value_or("");
  auto offsets = proto::find_property(properties, proto::prop::kInnerMultiQueueOffset).value_or("");
  while (!names.empty()) {
    const std::string_view offset = take_list_item(offsets);
    if (take_list_item(names) == lmq) {
      return proto::parse_long(offset).value_or(-1);
    }
  }
  return -1;
}

/// The `ctx` of one pull. It ends at a record that makes no sense, or at an exception.
struct Visitor {
  const QueueRead& read;
  const std::function<void(const Stored&)>& visit;
  std::int64_t next;
  bool stopped = false;
  std::exception_ptr thrown{};

  static void put(void* ctx, tenon_bytes record) noexcept {
    auto& self = *static_cast<Visitor*>(ctx);
    try {
      self.stopped = self.stopped || !self.take(std::as_bytes(std::span(record.ptr, record.len)));
    } catch (...) {
      self.thrown = std::current_exception();
      self.stopped = true;
    }
  }
  bool take(std::span<const std::byte> bytes) {
    Stored stored{.bytes = bytes};
    if (proto::decode_message(bytes, stored.message).has_error()) {
      return false;
    }
    const proto::MessageView& m = stored.message;
    const std::int64_t offset = read.lmq.empty() || read.lmq == m.topic
                                    ? m.queue_offset
                                    : lmq_offset(m.properties, read.lmq);
    stored.offset = std::max(offset, next);  // inside of an inner batch that stays whole
    if (stored.offset == INT64_MAX) {  // no checksum covers the offset, and none follows this one
      return false;
    }
    visit(stored);
    next = stored.offset + 1;
    return true;
  }
};

tenon_pull pull_with(const Filter* filter) {
  tenon_pull pull{};
  pull.size = sizeof pull;
  if (filter != nullptr) {
    pull.filter_type = plugin::str(filter->type);
    pull.filter = plugin::str(filter->text);
    pull.group = plugin::str(filter->group);
  }
  return pull;
}

}  // namespace

std::string_view take_list_item(std::string_view& list) noexcept {
  const std::size_t end = std::min(list.find(','), list.size());
  const std::string_view item = list.substr(0, end);
  list.remove_prefix(std::min(end + 1, list.size()));
  return item;
}

ReadResult read_queue(const feature::Broker& broker,
                      const QueueRead& read,
                      const std::function<void(const Stored&)>& visit) {
  Visitor visitor{read, visit, read.offset};
  tenon_pull pull = pull_with(read.filter);
  pull.flags = read.flags;
  pull.queue = read.queue;
  pull.queue_id = read.lmq.empty() ? read.queue_id : -1;
  pull.count_max = static_cast<std::uint32_t>(read.count_max);
  pull.offset = read.offset;
  pull.ctx = &visitor;
  pull.put = Visitor::put;
  ReadResult result{.next = read.offset};
  plugin::ErrorText error;
  result.status = broker.api().pull(broker.api().ctx, &pull, &result.next, error.raw());
  result.reason = error.text();
  if (visitor.thrown) {
    std::rethrow_exception(visitor.thrown);
  }
  if (visitor.stopped) {
    return {visitor.next == read.offset ? TENON_CORRUPT : TENON_OK, visitor.next};
  }
  return result;
}

Result<> check_filter(const feature::Broker& broker, const Filter& filter) {
  const tenon_pull pull = pull_with(&filter);
  plugin::ErrorText error;
  std::int64_t next = 0;
  if (broker.api().pull(broker.api().ctx, &pull, &next, error.raw()) < 0) {
    return Error{Errc::kInvalid, std::string(error.text())};
  }
  return ok();
}

}  // namespace tenon::pop

// Reads queues through the broker's pull.
#pragma once

#include "tenon/feature/broker.h"
#include "tenon/proto/message.h"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>

namespace tenon::pop {

struct Filter {
  std::string type{};
  std::string text{};
  std::string group{};  ///< whose it is
};

struct QueueRead {
  tenon_queue queue = 0;
  std::int32_t queue_id = 0;
  std::string_view lmq{};  ///< its name, if the queue is an LMQ
  std::int64_t offset = 0;
  std::size_t count_max = 1;
  const Filter* filter = nullptr;
  std::uint32_t flags = 0;  ///< of tenon_pull
};

/// For QueueRead::lmq. A topic with the name of an LMQ is one.
constexpr std::string_view lmq_name_of(std::string_view stored_topic) noexcept {
  return stored_topic.starts_with("%LMQ%") ? stored_topic : std::string_view();
}

/// Views that live during the call that gets them.
struct Stored {
  std::int64_t offset = 0;  ///< in the queue that was read
  std::span<const std::byte> bytes{};
  proto::MessageView message{};
};

struct ReadResult {
  tenon_status status = TENON_OK;  ///< as tenon_host_feature.pull
  std::int64_t next = 0;
  std::string reason{};  ///< of a failure, if the storage has given one
};

/// Takes the first item off a list with commas.
std::string_view take_list_item(std::string_view& list) noexcept;

/// Thread: any that may block.
ReadResult read_queue(const feature::Broker& broker,
                      const QueueRead& read,
                      const std::function<void(const Stored&)>& visit);
Result<> check_filter(const feature::Broker& broker, const Filter& filter);

}  // namespace tenon::pop

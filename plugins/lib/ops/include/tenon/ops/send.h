// Sends messages without a producer.
#pragma once

#include "tenon/ops/cluster.h"

#include <cstdint>
#include <string>
#include <vector>

namespace tenon::ops {

struct Outgoing {
  std::string topic{};
  std::int64_t queue = -1;  ///< -1: the broker chooses
  std::string properties{};
  std::string body{};
  std::int32_t flag = 0;
  std::int32_t sys_flag = 0;
  std::int64_t born_ms = 0;
  bool create_topic = false;  ///< with one queue, if the broker creates topics for sends
};

struct Receipt {
  std::string broker{};
  std::int64_t queue = 0;
  std::int64_t offset = 0;
  std::string offset_id{};
  std::string recall_handle{};  ///< of a scheduled message
};

/// A message that the disk or the replica has not confirmed fails with kTimeout and `unconfirmed`.
Result<Receipt> send_to(const Cluster& cluster, const std::string& broker, Outgoing message);
/// The same for up to 256 messages, which share their waits for disk and replica.
Result<std::vector<Result<Receipt>>> send_pipelined(const Cluster& cluster,
                                                    const std::string& broker,
                                                    std::vector<Outgoing> messages);
/// So that whoever looks next finds it. Gives up after some seconds.
void await_readable(const Cluster& cluster, const std::string& topic, const Receipt& receipt);
/// To one of the brokers that take the topic; with a queue, always to the first of them. Unless it is
/// put off, it can be read on return.
/// @return kNotFound
Result<Receipt> send(Cluster& cluster, Outgoing message);
std::string new_message_id();

}  // namespace tenon::ops

// Keeps committed offsets in line with the queues that they are about.
#pragma once

#include "log/held_topic.h"
#include "log/log.h"
#include "tables/offsets.h"
#include "tables/topics.h"

#include <chrono>
#include <map>
#include <mutex>
#include <string>
#include <string_view>

namespace tenon::broker {

/// Moves committed offsets that are beyond the end of their queue back to it: after a power cut or a
/// fail-over the next messages get those offsets, and would be skipped. Until that is durable their
/// topics take no messages. The broker starts all the same, so that a full disk can be consumed.
///
/// Thread: any that may block on the disk.
class OffsetCheck {
 public:
  OffsetCheck(Log& log, const Topics& topics, Offsets& offsets)
      : log_(log),
        topics_(topics),
        offsets_(offsets) {}

  void run();     ///< on a master, before it takes sends
  void repeat();  ///< if topics are still held

 private:
  void fit(std::chrono::milliseconds timeout);

  Log& log_;
  const Topics& topics_;
  Offsets& offsets_;
  std::mutex mutex_;
  std::map<std::string, HeldTopic> held_{};
};

/// For a topic that is being created: removes the offsets of groups that are beyond the end of a
/// queue. They are those of an earlier topic of that name. Thread: any; see Offsets::sync().
void drop_earlier_offsets(const Log& log, std::string_view topic, Offsets& offsets);

}  // namespace tenon::broker

// A HeldTopic keeps puts out of a topic.
#pragma once

#include "log/log.h"

#include <string>
#include <utility>

namespace tenon::broker {

/// The object keeps Log::hold_topic() in force while it lives.
class HeldTopic {
 public:
  HeldTopic(Log& log, std::string name)
      : log_(log),
        name_(std::move(name)) {
    log_.hold_topic(name_, true);
  }
  ~HeldTopic() { log_.hold_topic(name_, false); }
  HeldTopic(const HeldTopic&) = delete;
  HeldTopic& operator=(const HeldTopic&) = delete;

 private:
  Log& log_;
  const std::string name_;
};

}  // namespace tenon::broker

// Finds another broker that stores sends under this broker group's name. The name servers list one
// master at a time; the one that has lost the route finds the other there, and tells it.
#pragma once

#include "roles/mastership.h"

#include <chrono>
#include <condition_variable>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <thread>

namespace tenon::broker {

/// Life cycle: start() → stop(). Stop the client first: stop() waits for its call. Thread: any.
class RivalMasters {
 public:
  explicit RivalMasters(const Mastership& node)
      : node_(node) {}
  ~RivalMasters() { stop(); }
  RivalMasters(const RivalMasters&) = delete;
  RivalMasters& operator=(const RivalMasters&) = delete;

  void start();
  void stop();
  void note(std::string_view address);  ///< it has told this broker that it is a master too
  std::set<std::string> addresses() const;

 private:
  using Steady = std::chrono::steady_clock;

  void run();
  bool is_rival(const std::string& address) const;

  const Mastership& node_;
  mutable std::mutex mutex_;
  std::condition_variable stop_;
  std::map<std::string, Steady::time_point> seen_{};
  bool stopping_ = false;
  std::thread thread_{};
};

}  // namespace tenon::broker

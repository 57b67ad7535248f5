// Keeps what callbacks were told, for a test to look at.
#pragma once

#include "fixture.h"

#include <algorithm>
#include <mutex>
#include <span>
#include <string>
#include <vector>

namespace fixture {

template <class T>
class Recorder {
 public:
  void add(T one) {
    const std::scoped_lock lock(mutex_);
    all_.push_back(std::move(one));
  }
  std::vector<T> all() const {
    const std::scoped_lock lock(mutex_);
    return all_;
  }

 private:
  mutable std::mutex mutex_;
  std::vector<T> all_;
};

/// The lines that are logged as warnings while it lives.
class Warnings {
 public:
  Warnings() {
    tenon::sdk::set_log_callback([lines = lines_](auto level, std::string_view text) {
      if (level >= tenon::sdk::LogLevel::kWarn) {
        lines->add(std::string(text));
      }
    });
  }
  ~Warnings() { tenon::sdk::set_log_callback({}); }
  Warnings(const Warnings&) = delete;
  Warnings& operator=(const Warnings&) = delete;

  std::ptrdiff_t count(const std::string& part) const {
    return std::ranges::count_if(lines_->all(), [&](const std::string& line) {
      return line.find(part) != std::string::npos;
    });
  }

 private:
  std::shared_ptr<Recorder<std::string>> lines_ = std::make_shared<Recorder<std::string>>();
};

/// Group c on topic T, from its beginning.
template <class Options>
Options member() {
  return {.group = "c", .subscriptions = {{"T", {}}}, .start = tenon::sdk::FromFirst{}};
}

/// Polls until so many bodies have come.
inline std::vector<std::string> polled(tenon::sdk::PullConsumer& consumer, std::size_t count) {
  std::vector<std::string> bodies;
  eventually([&] {
    for (const auto& m : consumer.poll(std::chrono::milliseconds(50))) {
      bodies.emplace_back(m.body());
    }
    return bodies.size() >= count;
  });
  return bodies;
}

/// What access control answers.
inline tenon::testing::Fault denial(tenon::testing::Call on) {
  return {.on = on, .times = -1, .remark = "org.apache.rocketmq.acl.common.AclException: no"};
}

inline bool mentions(const std::string& text, const std::string& part) {
  return text.find(part) != std::string::npos;
}

}  // namespace fixture

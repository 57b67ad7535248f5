// What other threads hand to POP's own.
#pragma once

#include "reconcile.h"
#include "requests.h"

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <future>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace tenon::pop {

struct RequestJob {
  tenon_token ticket = 0;
  Request request{};
};
struct Cancelled {
  tenon_token ticket = 0;
};
struct Loaded {
  Place place{};
};
/// Of a change: how its append went, and where it ends; 0 if it needed none.
struct Journaled {
  tenon_status status = TENON_OK;
  std::uint64_t end = 0;
};
struct Changed {
  std::function<bool()> apply{};  ///< returns whether the journal has to have it
  std::promise<Journaled> done{};
};
using Job = std::variant<RequestJob, Cancelled, Loaded, QueueLoaded, Changed>;

/// Thread: any.
class Inbox {
 public:
  static constexpr std::size_t kWeightMax = 65'536;

  /// Closed at first.
  void open();
  void close();
  /// @param weight  see weight_of; 0 is always taken. @return BUSY; CLOSED
  tenon_status post(Job job, std::size_t weight = 0);

  /// The topic's next arrival is reported, once. @return false if that was asked already
  bool listen(const std::string& topic);
  void stop_listening(const std::string& topic);
  void arrived(std::string_view topic);
  void lite_arrived(std::string_view lmq);  ///< is reported unasked

  /// Waits for either, at most so long, and takes all. @return false once it is closed
  bool take(std::int64_t wait_ms, std::vector<Job>& jobs, std::vector<std::string>& topics);

 private:
  std::mutex mutex_{};
  std::condition_variable wake_{};
  bool open_ = false;
  std::vector<Job> jobs_{};
  std::size_t weight_ = 0;
  std::set<std::string, std::less<>> listened_{};
  std::atomic<int> used_{0};  ///< spares sends the lock where nobody pops
  std::vector<std::string> arrived_{};
  std::set<std::string, std::less<>> lites_{};  ///< of those
};

}  // namespace tenon::pop

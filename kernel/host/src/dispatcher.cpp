#include "dispatcher.h"

#include "tenon/abi/host.h"
#include "tenon/base/worker_pool.h"

#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/steady_timer.hpp>

#include <cerrno>
#include <map>
#include <mutex>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <poll.h>
#include <sys/stat.h>

namespace tenon::host {
namespace {

using Descriptor = boost::asio::posix::stream_descriptor;

/// What of `events` holds now, and a hang-up. Asio only says that a wait is over.
std::uint32_t readiness(int fd, std::uint32_t events) {
  ::pollfd p{fd,
             static_cast<short>(((events & TENON_FD_READ) != 0 ? POLLIN : 0) |
                                ((events & TENON_FD_WRITE) != 0 ? POLLOUT : 0)),
             0};
  ::poll(&p, 1, 0);
  return ((p.revents & POLLIN) != 0 ? std::uint32_t{TENON_FD_READ} : 0U) |
         ((p.revents & POLLOUT) != 0 ? std::uint32_t{TENON_FD_WRITE} : 0U) |
         ((p.revents & (POLLHUP | POLLERR)) != 0 ? std::uint32_t{TENON_FD_HANGUP} : 0U);
}

class AsioDispatcher final : public Dispatcher {
 public:
  AsioDispatcher() {
    const boost::asio::steady_timer first(context_);  // makes the reactor, which may fail
    thread_ = start_thread("tn-timer", [this] { context_.run(); });
  }
  ~AsioDispatcher() override {
    stop();
    for (auto& [id, watched] : watches_) {
      watched.descriptor.release();
    }
  }
  AsioDispatcher(const AsioDispatcher&) = delete;
  AsioDispatcher& operator=(const AsioDispatcher&) = delete;

  void stop() override {
    context_.stop();
    if (thread_.joinable()) {
      thread_.join();
    }
  }

  std::uint64_t schedule(std::chrono::steady_clock::time_point when,
                         std::function<void()> fire) override {
    const std::scoped_lock lock(mutex_);
    const std::uint64_t id = next_id_++;
    Timer& added =
        timers_.emplace(id, Timer{boost::asio::steady_timer(context_, when), std::move(fire)})
            .first->second;
    added.timer.async_wait([this, id](const boost::system::error_code& /*error*/) {
      if (const std::function<void()> due = take_timer(id)) {
        due();
      }
    });
    return id;
  }
  bool unschedule(std::uint64_t id) override { return static_cast<bool>(take_timer(id)); }

  std::uint64_t watch(int fd,
                      std::uint32_t events,
                      std::function<void(std::uint32_t)> ready) override {
    struct ::stat file{};
    if (::fstat(fd, &file) != 0 || S_ISREG(file.st_mode) || S_ISDIR(file.st_mode)) {
      errno = EPERM;  // always ready; Asio would take it and fail each wait
      return 0;
    }
    const std::scoped_lock lock(mutex_);
    const std::uint64_t id = next_id_++;
    Watch& added =
        watches_.emplace(id, Watch{Descriptor(context_), events, std::move(ready)}).first->second;
    boost::system::error_code error;
    added.descriptor.assign(fd, error);
    if (error) {
      watches_.erase(id);
      errno = error.value();
      return 0;
    }
    // Trap: the first wait makes the descriptor non-blocking, and it is the plug-in's.
    const int flags = ::fcntl(fd, F_GETFL);
    arm(id, added);
    ::fcntl(fd, F_SETFL, flags);
    return id;
  }

  void rearm(std::uint64_t id) override {
    const std::scoped_lock lock(mutex_);
    if (const auto found = watches_.find(id); found != watches_.end()) {
      arm(id, found->second);
    }
  }

  void unwatch(std::uint64_t id) override {
    std::function<void(std::uint32_t)> ready;  // destroyed outside of the lock
    const std::scoped_lock lock(mutex_);
    if (const auto found = watches_.find(id); found != watches_.end()) {
      found->second.descriptor.release();
      ready = std::move(found->second.ready);
      watches_.erase(found);
    }
  }

 private:
  struct Timer {
    boost::asio::steady_timer timer;
    std::function<void()> fire;
  };
  struct Watch {
    Descriptor descriptor;
    std::uint32_t events;
    std::function<void(std::uint32_t)> ready;
    std::uint64_t round = 0;  ///< of its waits; the first that ends makes the others void
  };

  std::function<void()> take_timer(std::uint64_t id) {
    const std::scoped_lock lock(mutex_);
    auto node = timers_.extract(id);
    return node ? std::move(node.mapped().fire) : nullptr;
  }

  /// With mutex_ held. A hang-up ends each kind of wait.
  void arm(std::uint64_t id, Watch& w) {
    const auto ended = [this, id, round = w.round](const boost::system::error_code& error) {
      if (!error) {
        on_wait_ended(id, round);
      }
    };
    if ((w.events & TENON_FD_WRITE) != 0) {
      w.descriptor.async_wait(Descriptor::wait_write, ended);
    }
    if ((w.events & TENON_FD_READ) != 0) {
      w.descriptor.async_wait(Descriptor::wait_read, ended);
    } else if ((w.events & TENON_FD_WRITE) == 0) {
      w.descriptor.async_wait(Descriptor::wait_error, ended);
    }
  }

  void on_wait_ended(std::uint64_t id, std::uint64_t round) {
    std::unique_lock lock(mutex_);
    const auto found = watches_.find(id);
    if (found == watches_.end() || found->second.round != round) {
      return;
    }
    Watch& w = found->second;
    ++w.round;
    boost::system::error_code ignored;
    w.descriptor.cancel(ignored);
    const std::uint32_t events = readiness(w.descriptor.native_handle(), w.events);
    if (events == 0) {
      arm(id, w);
      return;
    }
    const std::function<void(std::uint32_t)> ready = w.ready;
    lock.unlock();
    ready(events);
  }

  boost::asio::io_context context_{};
  boost::asio::executor_work_guard<boost::asio::io_context::executor_type> work_{
      context_.get_executor()};
  std::mutex mutex_{};
  std::uint64_t next_id_ = 1;
  std::map<std::uint64_t, Timer> timers_{};
  std::map<std::uint64_t, Watch> watches_{};
  std::thread thread_{};
};

}  // namespace

std::unique_ptr<Dispatcher> Dispatcher::start() {
  return std::make_unique<AsioDispatcher>();
}

}  // namespace tenon::host

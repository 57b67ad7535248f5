#include "mount.h"

#include "context.h"

#include "tenon/archive/catalog.h"
#include "tenon/base/worker_pool.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <list>
#include <mutex>
#include <optional>

#include <sys/stat.h>
#include <sys/statvfs.h>

namespace tenon::archive {
namespace {

using MountClock = std::chrono::steady_clock;

/// And a second for each MiB.
constexpr std::chrono::seconds kHangsAfter{10};
constexpr std::chrono::seconds kLeftBehindAfter{2};
constexpr std::uint64_t kReserveMaxBytes = 256U << 20;
constexpr std::uint64_t kReserveShare = 50;

}  // namespace

struct Mount::Shared {
  struct Call {
    std::string what{};
    MountClock::time_point began{};
    MountClock::time_point due{};
  };

  /// The location is made by the first put.
  std::filesystem::path look_at_disk() {
    std::filesystem::path existing = location;
    struct stat ours{};
    while (::stat(existing.c_str(), &ours) != 0 && existing.has_relative_path()) {
      existing = existing.parent_path();
    }
    struct stat store{};
    on_store_disk = ::stat(store_root.c_str(), &store) == 0 && store.st_dev == ours.st_dev;
    return existing;
  }

  Result<> check_room(std::uint64_t bytes) {
    struct statvfs disk{};
    if (::statvfs(look_at_disk().c_str(), &disk) != 0 || disk.f_blocks == 0) {
      return ok();
    }
    const std::uint64_t reserve =
        std::min<std::uint64_t>(disk.f_blocks * disk.f_frsize / kReserveShare, kReserveMaxBytes);
    if (disk.f_bavail * disk.f_frsize >= reserve + bytes) {
      return ok();
    }
    return Error{Errc::kFull,
                 fmt::format("the disk of {} is full; make room, shorten the retention of archived "
                             "topics, or delete them",
                             location.string())};
  }

  std::unique_ptr<Bucket> directory{};
  std::filesystem::path location{};
  std::filesystem::path store_root{};
  std::atomic<bool> on_store_disk{false};
  std::atomic<std::uint64_t> putting_bytes{0};

  std::mutex mutex{};
  std::condition_variable changed{};
  std::optional<MountClock::time_point> cancelled{};
  std::list<Call> calls{};  ///< that somebody waits for
};

Mount::Mount(std::unique_ptr<Bucket> directory,
             std::filesystem::path location,
             std::filesystem::path store_root)
    : shared_(std::make_shared<Shared>()) {
  shared_->directory = std::move(directory);
  shared_->location = std::move(location);
  shared_->store_root = std::move(store_root);
}

/// @param work  owns all that it uses, but for its argument
template <class Work>
auto Mount::call(std::string what, std::uint64_t bytes, Work work) {
  using Outcome = decltype(work(*shared_));
  const Error stopping{Errc::kClosed, "the broker is stopping"};
  const auto outcome = std::make_shared<std::optional<Outcome>>();
  std::unique_lock lock(shared_->mutex);
  if (shared_->cancelled) {
    return Outcome(stopping);
  }
  lock.unlock();
  start_thread("archive-mount", [shared = shared_, outcome, work = std::move(work)] {
    Outcome done = without_exceptions([&] { return work(*shared); });
    const std::scoped_lock telling(shared->mutex);
    outcome->emplace(std::move(done));
    shared->changed.notify_all();
  }).detach();
  lock.lock();
  const auto now = MountClock::now();
  const auto listed = shared_->calls.insert(
      shared_->calls.end(),
      {std::move(what), now, now + kHangsAfter + std::chrono::seconds(bytes >> 20)});
  shared_->changed.wait(lock, [&] { return outcome->has_value() || shared_->cancelled; });
  shared_->changed.wait_until(lock, shared_->cancelled.value_or(now) + kLeftBehindAfter, [&] {
    return outcome->has_value();
  });
  shared_->calls.erase(listed);
  return std::move(*outcome).value_or(Outcome(stopping));
}

Result<> Mount::put(const std::string& name, std::string_view content) {
  return call("writing " + name, content.size(), [name, copy = std::string(content)](Shared& s) {
    const std::uint64_t with_others = s.putting_bytes += copy.size();
    Result<> done = without_exceptions([&]() -> Result<> {
      if (!is_catalog_name(name)) {
        TENON_TRY(s.check_room(with_others));
      }
      return s.directory->put(name, copy);
    });
    s.putting_bytes -= copy.size();
    return done;
  });
}

Result<std::string> Mount::get(const std::string& name, std::uint64_t at, std::uint64_t bytes) {
  return call(
      "reading " + name, bytes, [=](Shared& s) { return s.directory->get(name, at, bytes); });
}

Result<std::vector<ListedObject>> Mount::list(const std::string& prefix) {
  return call("listing " + prefix, 0, [prefix](Shared& s) {
    s.look_at_disk();
    return s.directory->list(prefix);
  });
}

Result<> Mount::remove(const std::string& name) {
  return call("deleting " + name, 0, [name](Shared& s) { return s.directory->remove(name); });
}

void Mount::cancel() noexcept {
  const std::scoped_lock lock(shared_->mutex);
  shared_->cancelled = shared_->cancelled.value_or(MountClock::now());
  shared_->changed.notify_all();
}

std::string Mount::hanging_call() const {
  const std::scoped_lock lock(shared_->mutex);
  const auto now = MountClock::now();
  const auto found =
      std::ranges::find_if(shared_->calls, [&](const Shared::Call& one) { return one.due < now; });
  if (found == shared_->calls.end()) {
    return "";
  }
  return fmt::format(
      "the file system of {} hangs; repair its mount or its server: {} has not "
      "returned for {} s",
      shared_->location.string(),
      found->what,
      std::chrono::duration_cast<std::chrono::seconds>(now - found->began).count());
}

bool Mount::is_on_store_disk() const {
  return shared_->on_store_disk;
}

}  // namespace tenon::archive

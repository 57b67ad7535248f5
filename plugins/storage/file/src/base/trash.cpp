#include "base/trash.h"

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>

namespace tenon::store_file {

void Trash::open(std::filesystem::path folder) {
  {
    const std::scoped_lock lock(mutex_);
    folder_ = std::move(folder);
    std::error_code ec;
    for (std::filesystem::directory_iterator it(folder_, ec), end; !ec && it != end;
         it.increment(ec)) {
      released_.push_back(std::strtoull(it->path().filename().c_str(), nullptr, 10));
      first_held_ = next_ = std::max(next_, released_.back() + 1);
    }
  }
  release();
}

std::filesystem::path Trash::next_name() {
  if (std::error_code ec; next_ == first_held_) {
    std::filesystem::create_directory(folder_, ec);
  }
  return folder_ / std::to_string(next_++);
}

void Trash::link_files_of(const std::filesystem::path& folder) {
  const std::scoped_lock lock(mutex_);
  std::error_code ec;
  for (std::filesystem::directory_iterator it(folder, ec), end; !ec && it != end;
       it.increment(ec)) {
    std::filesystem::create_hard_link(it->path(), next_name(), ec);
  }
}

bool Trash::take(const std::filesystem::path& path) {
  std::error_code ec;
  if (!std::filesystem::exists(path, ec)) {
    return false;
  }
  const std::scoped_lock lock(mutex_);
  if (std::filesystem::rename(path, next_name(), ec); ec) {
    std::filesystem::remove_all(path, ec);
  }
  return true;
}

void Trash::release() {
  const std::scoped_lock lock(mutex_);
  for (; first_held_ != next_; ++first_held_) {
    released_.push_back(first_held_);
  }
  if (!worker_.running() && !released_.empty()) {
    worker_.start("store-trash", [this] { run(); });
  }
  worker_.wake();
}

void Trash::throttle() {
  constexpr std::size_t kBehindMax = 200'000;
  std::unique_lock lock(mutex_);
  // For no longer than a usual call takes to be removed, however much has come at once.
  const std::size_t wanted = std::max(released_.size(), kBehindMax + 512) - 512;
  changed_.wait(lock, [&] { return released_.size() <= wanted; });
}

void Trash::run() {
  while (worker_.running()) {
    std::unique_lock lock(mutex_);
    if (released_.empty()) {
      lock.unlock();
      worker_.sleep(std::chrono::hours(1));
      continue;
    }
    const std::filesystem::path path = folder_ / std::to_string(released_.front());
    released_.pop_front();
    changed_.notify_all();
    lock.unlock();
    std::error_code ec;  // what stays is tried again at the next start
    std::filesystem::remove_all(path, ec);
  }
}

}  // namespace tenon::store_file

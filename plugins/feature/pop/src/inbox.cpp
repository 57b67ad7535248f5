#include "inbox.h"

#include <chrono>

namespace tenon::pop {

void Inbox::open() {
  const std::scoped_lock lock(mutex_);
  open_ = true;
}

void Inbox::close() {
  {
    const std::scoped_lock lock(mutex_);
    open_ = false;
    used_.store(0);
    listened_.clear();
  }
  wake_.notify_one();
}

tenon_status Inbox::post(Job job, std::size_t weight) {
  {
    const std::scoped_lock lock(mutex_);
    if (!open_) {
      return TENON_CLOSED;
    }
    if (weight > 0 && weight_ >= kWeightMax) {
      return TENON_BUSY;
    }
    jobs_.push_back(std::move(job));
    weight_ += weight;
    if (jobs_.size() > 1) {
      return TENON_OK;
    }
  }
  wake_.notify_one();
  return TENON_OK;
}

bool Inbox::listen(const std::string& topic) {
  const std::scoped_lock lock(mutex_);
  used_.exchange(1);
  return listened_.insert(topic).second;
}

void Inbox::stop_listening(const std::string& topic) {
  const std::scoped_lock lock(mutex_);
  listened_.erase(topic);
}

void Inbox::arrived(std::string_view topic) {
  // Both sides write. So either this sees the first listen(), or the scan after that sees the message.
  if (used_.fetch_add(0) == 0) {
    return;
  }
  {
    const std::scoped_lock lock(mutex_);
    const auto found = listened_.find(topic);
    if (found == listened_.end()) {
      return;
    }
    arrived_.push_back(*found);
    listened_.erase(found);
  }
  wake_.notify_one();
}

void Inbox::lite_arrived(std::string_view lmq) {
  {
    const std::scoped_lock lock(mutex_);
    if (!open_ || !lites_.emplace(lmq).second) {
      return;
    }
    arrived_.emplace_back(lmq);
  }
  wake_.notify_one();
}

bool Inbox::take(std::int64_t wait_ms, std::vector<Job>& jobs, std::vector<std::string>& topics) {
  jobs.clear();
  topics.clear();
  std::unique_lock lock(mutex_);
  if (wait_ms > 0) {
    wake_.wait_for(lock, std::chrono::milliseconds(wait_ms), [this] {
      return !open_ || !jobs_.empty() || !arrived_.empty();
    });
  }
  jobs.swap(jobs_);
  topics.swap(arrived_);
  lites_.clear();
  weight_ = 0;
  return open_;
}

}  // namespace tenon::pop

#include "loader.h"

#include "tenon/base/check.h"
#include "tenon/base/endian.h"

#include <algorithm>
#include <exception>

namespace tenon::pop {
namespace {

using LoaderClock = std::chrono::steady_clock;

constexpr std::size_t kLoaderThreadsMax = 64;
constexpr std::size_t kReadAhead = 32;
constexpr std::size_t kCopiedBytesMax = std::size_t{64} << 20;
constexpr std::chrono::seconds kLoadTriedFor{10};
constexpr std::chrono::seconds kCopyKeptFor{30};
constexpr std::chrono::seconds kFailureKeptFor{1};

}  // namespace

Loader::~Loader() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_all();
  for (std::thread& thread : threads_) {
    thread.join();
  }
}

Loader::Key Loader::key_of(const Place& place, const QueueRead& wanted) {
  const Filter filter = wanted.filter != nullptr ? *wanted.filter : Filter{};
  return {wanted.queue, wanted.offset, place.group, filter.type, filter.text};
}

ReadResult Loader::read(const Place& place,
                        QueueRead wanted,
                        const std::function<void(const Stored&)>& visit) {
  std::unique_lock lock(mutex_);
  const auto found = loads_.empty() ? loads_.end() : loads_.find(key_of(place, wanted));
  if (found == loads_.end()) {
    lock.unlock();
    wanted.flags = TENON_FETCH_NO_FAULT;
    ReadResult result = read_queue(broker_, wanted, visit);
    if (result.status == TENON_BUSY) {
      prefetch(place, wanted);
    }
    return result;
  }
  if (found->second.result.status < 0) {
    return found->second.result;  // BUSY until it is done
  }
  TENON_CHECK(found->second.state == State::kDone, "an unfinished load has a result");
  TENON_CHECK(bytes_ >= found->second.bytes, "loaded records were not counted");
  bytes_ -= found->second.bytes;
  auto node = loads_.extract(found);
  lock.unlock();
  return visit_loaded(std::move(node), wanted.count_max, visit);
}

/// What is left stays for the read that follows.
ReadResult Loader::visit_loaded(Loads::node_type node,
                                std::size_t count_max,
                                const std::function<void(const Stored&)>& visit) {
  Load& load = node.mapped();
  for (; count_max > 0 && !load.records.empty(); --count_max, load.records.pop_front()) {
    const auto bytes = as_bytes(std::string_view(load.records.front().second));
    visit({load.records.front().first, bytes, proto::decode_message(bytes).value()});
    load.bytes -= bytes.size();
  }
  if (load.records.empty()) {
    return load.result;
  }
  const std::int64_t next = load.records.front().first;
  std::get<1>(node.key()) = next;
  const std::scoped_lock lock(mutex_);
  const auto kept = loads_.insert(std::move(node));
  bytes_ += kept.inserted ? kept.position->second.bytes : 0;
  return {.next = next};
}

void Loader::prefetch(const Place& place, const QueueRead& wanted) {
  const std::scoped_lock lock(mutex_);
  if (threads_.size() < std::min(lines_.size() + 1, kLoaderThreadsMax)) {
    threads_.emplace_back([this] { run(); });
  }
  // Only first deliveries have a filter, and more of them follow.
  const std::size_t ahead = wanted.filter != nullptr ? kReadAhead : 0;
  Load load{.place = place,
            .queue_id = wanted.queue_id,
            .lmq = std::string(wanted.lmq),
            .count_max = std::max(wanted.count_max, ahead),
            .until = LoaderClock::now() + kLoadTriedFor,
            .result = {TENON_BUSY, wanted.offset}};
  if (const auto [at, added] = loads_.emplace(key_of(place, wanted), std::move(load)); added) {
    enqueue(at);
  }
}

void Loader::resume(const QueueLoaded& loaded) {
  const std::scoped_lock lock(mutex_);
  const auto end = loads_.lower_bound({loaded.queue, loaded.offset + 1, "", "", ""});
  for (auto it = loads_.lower_bound({loaded.queue, loaded.offset, "", "", ""}); it != end; ++it) {
    if (it->second.state == State::kReading) {
      it->second.early = loaded;
    } else if (it->second.state == State::kParked) {
      retry_or_fail(it, loaded);
    }
  }
}

void Loader::sweep() {
  const std::scoped_lock lock(mutex_);
  forget_until(LoaderClock::now());
}

void Loader::forget_until(LoaderClock::time_point until) {
  std::erase_if(loads_, [&](const auto& entry) {
    const bool over = entry.second.state == State::kDone && entry.second.until <= until;
    bytes_ -= over ? entry.second.bytes : 0;
    return over;
  });
}

void Loader::enqueue(Loads::iterator load) {
  load->second.state = State::kQueued;
  const auto [line, added] = lines_.try_emplace(std::get<0>(load->first));
  line->second.push_back(load);
  if (added) {
    ready_.push_back(line->first);
    wake_.notify_one();
  }
}

void Loader::retry_or_fail(Loads::iterator load, const QueueLoaded& loaded) {
  if (loaded.status >= 0 && LoaderClock::now() < load->second.until) {
    enqueue(load);
  } else {
    finish(load,
           {TENON_IO, loaded.offset, loaded.status < 0 ? loaded.reason : "it loads too slowly"});
  }
}

void Loader::finish(Loads::iterator load, ReadResult result) {
  Load& own = load->second;
  TENON_CHECK(own.state == State::kReading || own.state == State::kParked,
              "a load finishes twice, or before it has begun");
  own.state = State::kDone;
  own.until = LoaderClock::now() + (result.status < 0 ? kFailureKeptFor : kCopyKeptFor);
  own.result = std::move(result);
  // Repetitions are read one by one, and delivered together.
  const auto line = lines_.find(std::get<0>(load->first));
  if (line == lines_.end() || line->second.empty() ||
      line->second.front()->second.place != own.place || bytes_ > kCopiedBytesMax / 2) {
    done_(own.place);
  }
}

void Loader::run() {
  std::unique_lock lock(mutex_);
  while (true) {
    wake_.wait(lock, [this] { return stopping_ || !ready_.empty(); });
    if (stopping_) {
      return;
    }
    const auto line = lines_.find(ready_.front());
    ready_.pop_front();
    const Loads::iterator at = line->second.front();
    line->second.pop_front();
    Load& load = at->second;
    TENON_CHECK(load.state == State::kQueued, "a load is queued twice");
    load.state = State::kReading;
    load.early.reset();
    lock.unlock();
    Copies records;
    ReadResult result = copy(at->first, load, records);
    lock.lock();
    if (bytes_ > kCopiedBytesMax) {
      forget_until(LoaderClock::time_point::max());
    }
    if (result.status != TENON_NOT_READY) {
      for (const auto& [offset, record] : records) {
        load.bytes += record.size();
      }
      bytes_ += load.bytes;
      load.records = std::move(records);
      finish(at, std::move(result));
    } else if (load.early) {
      retry_or_fail(at, *load.early);
    } else {
      load.state = State::kParked;
    }
    if (line->second.empty()) {
      lines_.erase(line);
    } else {
      ready_.push_back(line->first);
    }
  }
}

ReadResult Loader::copy(const Key& key, const Load& load, Copies& out) const {
  const auto& [queue, offset, group, type, text] = key;
  try {
    const Filter filter{type, text, group};
    return read_queue(
        broker_,
        {queue, load.queue_id, load.lmq, offset, load.count_max, &filter, TENON_PULL_PARKS},
        [&out](const Stored& record) { out.emplace_back(record.offset, as_text(record.bytes)); });
  } catch (const std::exception& e) {
    out.clear();
    return {TENON_IO, offset, e.what()};
  }
}

}  // namespace tenon::pop

// Pulls the source's queues, and stores their messages.
//
// A long poll only says that there is more. Messages come from a read that begins at the last one that was
// taken, so one response shows both that the source's queue is still the same and how it goes on.
#pragma once

#include "local.h"
#include "source.h"
#include "state.h"
#include "waiting.h"

#include <cstdint>
#include <deque>
#include <span>
#include <string>

namespace tenon::mirror {

/// Thread: the mirror's.
class Copier {
 public:
  Copier(State& state, Source& source, Local& local, Waiting& waiting)
      : state_(state),
        source_(source),
        local_(local),
        waiting_(waiting) {}

  /// Begins whatever is due.
  void tick();
  /// Makes a following queue agree with the local one, unless it does.
  Result<> open(const std::string& name, std::uint32_t id, Queue& queue);
  /// Has each of its queues read, so that caught_ns moves on.
  static void recheck(Topic& topic);
  /// The same at once, also of those that were refused.
  static void retry(Topic& topic);
  /// Whether a request has failed since the last call.
  bool take_failure() noexcept { return std::exchange(failed_, false); }
  /// When something last reached the source that a producer may have sent; 0: nothing in this tenure.
  std::uint64_t arrival_ns() const noexcept { return arrival_ns_; }

 private:
  /// Names a queue while its request is on the way.
  struct Ticket {
    std::string name{};
    std::uint32_t id = 0;
    std::uint64_t serial = 0;
    std::uint64_t sent_ns = 0;
  };
  struct Place {
    const std::string& name;
    std::uint32_t id;
    Topic& topic;
    Queue& queue;
    bool waits;  ///< it is of State::waiting
  };
  using Messages = std::span<const proto::MessageView>;

  bool is_copied(const Topic& topic) const noexcept { return topic.is_copied() && !state_.ending; }
  std::optional<Place> find(const Ticket& ticket);
  void kick(const Place& at);
  void issue_reads();
  void polled(const Place& at, const Ticket& ticket, Source::Response response);
  Result<> read(const Place& at, const Ticket& ticket, bool overlaps, Source::Response response);
  Result<> compare(const Place& at, const Pulled& pulled);
  Result<> shorter(const Place& at, std::int64_t source_end);
  Result<> differ(const Place& at, std::string reason);
  Result<> rewound(const Place& at, const Source::Response& response);
  void fail(const Place& at, const Error& error);
  void note_progress(Queue& queue, std::int64_t source_end, std::uint64_t sent_ns) const;

  Result<> take(const Place& at, const Pulled& pulled);
  void skip_to(const Place& at, std::int64_t offset);
  Result<> follow(const Place& at, Messages run);
  tenon_status bridge(const Place& at, tenon_record record);
  Result<> collect(const Place& at, const proto::MessageView& message);

  State& state_;
  Source& source_;
  Local& local_;
  Waiting& waiting_;
  std::deque<Ticket> reads_{};  ///< that wait for room
  std::size_t bytes_in_flight_ = 0;
  bool failed_ = false;
  std::uint64_t arrival_ns_ = 0;
};

/// Ends the copying of a topic until an operator acts.
void stop_topic(
    State& state, const std::string& name, Topic& topic, Event event, std::string reason);

}  // namespace tenon::mirror

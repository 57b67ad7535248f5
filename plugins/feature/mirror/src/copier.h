// The copier pulls the source's queues, and stores their messages.
//
// A long poll only signals new messages. The read that follows begins at the last copied message, so
// one response shows that the source's queue is still the same, and how it continues.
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

/// Only the mirror's thread uses this class.
class Copier {
 public:
  Copier(State& state, Source& source, Local& local, Waiting& waiting)
      : state_(state),
        source_(source),
        local_(local),
        waiting_(waiting) {}

  /// A tick sends the polls and reads that are due.
  void tick();
  /// The first call for a following queue sets its cursor from the end of the local queue.
  Result<> open(const std::string& name, Topic& topic, std::uint32_t id);
  /// The next tick reads each queue of the topic, which advances Queue::caught_ns.
  static void recheck(Topic& topic);
  /// This works as recheck(), and also ends the pause of queues that the source has denied.
  static void retry(Topic& topic);
  /// The result is true if a request has failed since the last call.
  bool take_failure() noexcept { return std::exchange(failed_, false); }
  /// The last message that a producer may have sent was copied at this time; 0 means none so far.
  std::uint64_t arrival_ns() const noexcept { return arrival_ns_; }

 private:
  /// A ticket identifies a queue while its request is in flight.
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
    bool waits;  ///< The topic is a member of State::waiting.
  };
  using Messages = std::span<const proto::MessageView>;

  bool is_copied(const Topic& topic) const noexcept { return topic.is_copied() && !state_.ending; }
  std::optional<Place> find(const Ticket& ticket);
  void request_next(const Place& at);
  void issue_reads();
  void polled(const Place& at, const Ticket& ticket, Source::Response response);
  Result<> read(const Place& at, const Ticket& ticket, bool overlaps, Source::Response response);
  Result<> compare(const Place& at, const Pulled& pulled);
  Result<> shorter(const Place& at, const Pulled& pulled);
  Result<> differ(const Place& at, const Pulled& pulled, std::string reason);
  void fail(const Place& at, const Error& error);
  void note_progress(Queue& queue, std::int64_t source_end, std::uint64_t sent_ns) const;

  void begin_rewind(const Place& at, const Pulled& pulled);
  void step_back(const Place& at, const Pulled& pulled);
  Result<> rewound(const Place& at, Source::Response response);
  void resume(const Place& at, std::int64_t offset, Mark last);

  Result<> take(const Place& at, const Pulled& pulled);
  void skip_to(const Place& at, std::int64_t offset);
  Result<> follow(const Place& at, Messages run);
  tenon_status narrow_gap(const Place& at, tenon_record record);
  Result<> collect(const Place& at, const proto::MessageView& message);

  State& state_;
  Source& source_;
  Local& local_;
  Waiting& waiting_;
  std::deque<Ticket> reads_{};  ///< These reads wait until fewer bytes are in flight.
  std::size_t bytes_in_flight_ = 0;
  bool failed_ = false;
  std::uint64_t arrival_ns_ = 0;
};

/// A stopped topic is not copied until an operator acts.
void stop_topic(
    State& state, const std::string& name, Topic& topic, Event event, std::string reason);

}  // namespace tenon::mirror

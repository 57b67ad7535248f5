// tenon.queue-selector/1
#include "arguments.h"
#include "subject.h"

#include <string>
#include <vector>

namespace tenon::kit {
namespace {

using SelectorTable = host::Interface<tenon_selector>;

/// The queues of a topic, from set_queues to drop().
class Route {
 public:
  Route(const Session& session, const SelectorTable& selector, std::uint32_t count)
      : session_(session),
        s_(selector),
        queues_(sample_queues(count)),
        set_{sizeof(tenon_queue_set),
             count,
             count,
             host::abi_str("Orders"),
             queues_.first(),
             queues_.kStride,
             nullptr} {
    if (s_->set_queues != nullptr) {
      session.succeed("set_queues",
                      [this](tenon_error*) { return s_->set_queues(s_.self, &set_); });
    }
    session.calling("select");
  }

  std::int32_t select(const tenon_select& how) const {
    const std::int32_t index = s_->select(s_.self, &set_, &how);
    require(index < static_cast<std::int32_t>(set_.count),
            "select returned the index {} of {} queues",
            index,
            set_.count);
    return index;
  }

  void drop() {
    if (s_->drop_queues != nullptr) {
      session_.calling("drop_queues");
      s_->drop_queues(s_.self, &set_);
    }
  }

 private:
  const Session& session_;
  const SelectorTable& s_;
  StridedArray<tenon_queue_ref> queues_;
  tenon_queue_set set_;
};

void select_many(const Session& session, const Route& route) {
  for (const GuardedBytes& properties : sample_properties(session)) {
    for (std::uint32_t i = 0; i < 32; ++i) {
      auto how = sized<tenon_select>();
      how.properties = properties.bytes();
      how.body_bytes = i << 17;
      how.attempt = i % 3;
      how.last_broker = host::abi_str(how.attempt == 0 ? "" : "broker-a");
      if (i % 4 == 3) {
        how.flags = TENON_SELECT_HAS_HASH;
        how.user_hash = ~std::uint64_t{0} << i;
      }
      route.select(how);
    }
  }
}

void report_outcomes(const SelectorTable& s) {
  const StridedArray<tenon_send_report> reports(TENON_SEND_UNREACHABLE + 1);
  for (std::uint32_t i = 0; i < reports.size(); ++i) {
    reports[i] = {host::abi_str(i % 2 == 0 ? "broker-a" : "broker-gone"), 1'000 * i, i, 0, 0};
  }
  if (s->report != nullptr) {
    s->report(s.self, reports.first(), reports.kStride, reports.size());
  }
}

}  // namespace

void check_selector(const Session& session) {
  session.rule("starts, with every required function");
  Subject subject(session);
  const SelectorTable s = subject.interface<tenon_selector>(TENON_QUEUE_SELECTOR_IID);
  subject.activate();

  session.rule("selects a queue of the set, or none");
  for (const std::uint32_t count : {1u, 2u, 7u, 64u}) {
    Route route(session, s, count);
    select_many(session, route);
    route.drop();
  }

  session.rule("keeps a sharding key on one queue, or leaves it to the client");
  Route route(session, s, 8);
  for (const char* key : {"order-1", "order-2", "\303\251", "polygenelubricants"}) {
    const GuardedBytes fenced(key);
    auto how = sized<tenon_select>();
    how.sharding_key = fenced.str();
    const std::int32_t first = route.select(how);
    for (int i = 0; i < 16; ++i) {
      const std::int32_t again = route.select(how);
      require(
          again == first, "select returned {} and then {} for the key \"{}\"", first, again, key);
    }
  }

  session.rule("selects and takes reports on several threads");
  session.concurrently("select or report", 0, [&] {
    select_many(session, route);
    report_outcomes(s);
    select_many(session, route);
  });
  if (s->stats != nullptr) {
    Collector out;
    session.calling("stats");
    s->stats(s.self, &out.sink);
  }
  route.drop();
  finish_and_replace(session, subject);
}

}  // namespace tenon::kit

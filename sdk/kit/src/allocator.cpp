// tenon.queue-allocator/1
#include "arguments.h"
#include "subject.h"

#include "tenon/host/thread_tag.h"

#include <cstring>
#include <optional>
#include <string>
#include <vector>

namespace tenon::kit {
namespace {

using AllocatorTable = host::Interface<tenon_allocator>;
using Share = std::vector<std::uint32_t>;

/// A consumer group with the queues of one topic.
class Group {
 public:
  Group(std::uint32_t queue_count, std::uint32_t members)
      : queues_(sample_queues(queue_count)) {
    for (std::uint32_t i = 0; i < members; ++i) {
      clients_.push_back(ids_.emplace_back(fmt::format("192.0.2.{}@1", 100 + i)).str());
    }
  }

  /// @return why the allocator declines, as one may whose options do not cover these names
  Result<Share> share_of(const AllocatorTable& a, std::uint32_t member) const {
    const auto count = static_cast<std::uint32_t>(queues_.size());
    const tenon_allocate in{sizeof(tenon_allocate),
                            member,
                            host::abi_str("Billing"),
                            host::abi_str("Orders"),
                            clients_.data(),
                            static_cast<std::uint32_t>(clients_.size()),
                            count,
                            queues_.first(),
                            queues_.kStride};
    const GuardedBytes out(std::string(count * sizeof(std::uint32_t), static_cast<char>(kPoison)));
    auto* indexes = reinterpret_cast<std::uint32_t*>(out.data());
    std::size_t n = SIZE_MAX;
    host::ErrorBuffer error;
    if (const tenon_status status = a->allocate(a.self, &in, indexes, count, &n, error.raw());
        status < 0) {
      require(error.raw()->buf[0] != '\0' && status != TENON_INTERNAL,
              "allocate failed with {} {}",
              status_text(status),
              error.raw()->buf);
      return error.make_error(status);
    }
    require(n <= count, "allocate did not set *n, or set it beyond the {} queues", count);
    Share share(indexes, indexes + n);
    for (const std::uint32_t index : share) {
      require(index < count, "allocate returned the index {} of {} queues", index, count);
    }
    return share;
  }

 private:
  StridedArray<tenon_queue_ref> queues_;
  std::vector<GuardedBytes> ids_{};
  std::vector<tenon_str> clients_{};
};

Result<> check_shares(const Session& session,
                      const AllocatorTable& a,
                      std::uint32_t queues,
                      std::uint32_t members) {
  const Group group(queues, members);
  std::vector<int> owners(queues);
  session.calling("allocate");
  for (std::uint32_t member = 0; member < members; ++member) {
    TENON_TRY(const Share share, group.share_of(a, member));
    require(must(group.share_of(a, member)) == share,
            "allocate answers the same question differently, so members would disagree");
    for (const std::uint32_t index : share) {
      ++owners[index];
    }
  }
  // These two strategies of RocketMQ serve only what their options name.
  const std::string_view name = a->wire_name;
  for (std::uint32_t i = 0; i < queues && name != "CONFIG"; ++i) {
    require(owners[i] == 1 || (owners[i] == 0 && name == "MACHINE_ROOM"),
            "with {} queues and {} members, queue {} has {} owners",
            queues,
            members,
            i,
            owners[i]);
  }
  return ok();
}

Result<> check_groups(const Session& session, const AllocatorTable& a) {
  for (const std::uint32_t queues : {1u, 4u, 7u, 16u}) {
    for (const std::uint32_t members : {1u, 2u, 3u, 5u, 20u}) {
      TENON_TRY(check_shares(session, a, queues, members));
    }
  }
  session.rule("allocates the same on several threads");
  const Group group(16, 3);
  TENON_TRY(const Share alone, group.share_of(a, 1));
  session.concurrently("allocate", TENON_AT_WORKER, [&] {
    for (int round = 0; round < 50; ++round) {
      require(must(group.share_of(a, 1)) == alone,
              "allocate answers differently when several threads call it");
    }
  });
  return ok();
}

}  // namespace

void check_allocator(const Session& session) {
  session.rule("starts, with every required function");
  Subject subject(session);
  const AllocatorTable a = subject.interface<tenon_allocator>(TENON_QUEUE_ALLOCATOR_IID);
  require(a->wire_name[0] != '\0', "wire_name is empty");
  subject.activate();

  session.rule("gives each queue to exactly one member");
  if (const Result<> checked = check_groups(session, a); checked.has_error()) {
    session.skip("it declines the brokers broker-a and broker-b or the clients 192.0.2.x: " +
                 checked.error().detail);
  }
  finish_and_replace(session, subject);
}

}  // namespace tenon::kit

#include "commands/default_group.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>

#include <unistd.h>

namespace tenon::app {
namespace {

constexpr std::string_view kTopicMark = "#topic=";

bool reads_topic(std::string_view member, std::string_view topic) {
  return member.ends_with(fmt::format("{}{}", kTopicMark, topic));
}

}  // namespace

std::string reader_instance(std::string_view topic) {
  return fmt::format("{}#{}{}{}",
                     ::getpid(),
                     std::chrono::steady_clock::now().time_since_epoch().count(),
                     kTopicMark,
                     topic);
}

std::vector<sdk::Queue> share_among_readers(const sdk::QueuesToShare& share) {
  std::size_t readers = 1;
  std::size_t before = 0;
  for (std::size_t i = 0; i < share.members.size(); ++i) {
    if (i != share.self && reads_topic(share.members[i], share.topic)) {
      ++readers;
      before += i < share.self ? 1 : 0;
    }
  }
  const auto first_of = [&](std::size_t reader) {
    const std::size_t count = share.queues.size();
    return reader * (count / readers) + std::min(reader, count % readers);
  };
  const auto mine = share.queues.subspan(first_of(before), first_of(before + 1) - first_of(before));
  return {mine.begin(), mine.end()};
}

}  // namespace tenon::app

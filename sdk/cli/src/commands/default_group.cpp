#include "commands/default_group.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/text.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstddef>

#include <unistd.h>

namespace tenon::app {
namespace {

constexpr std::string_view kDefaultGroup = "tenon_cli_consumer";
constexpr std::string_view kTopicMark = "#topic=";

bool reads_topic(std::string_view member, std::string_view topic) {
  return member.ends_with(fmt::format("{}{}", kTopicMark, topic));
}

}  // namespace

std::string default_group(std::string_view filter_type, std::string_view expression) {
  expression = trim_blanks(expression);
  if (filter_type == sdk::FilterKind::kTag && (expression.empty() || expression == "*")) {
    return std::string(kDefaultGroup);
  }
  const std::string filter = fmt::format("{} {}", filter_type, expression);
  return fmt::format("{}_{:08x}", kDefaultGroup, crc32(as_bytes(filter)));
}

bool is_default_group(std::string_view group) {
  constexpr std::size_t kFilterSuffixChars = 9;
  return group == kDefaultGroup || (group.size() == kDefaultGroup.size() + kFilterSuffixChars &&
                                    group.starts_with(fmt::format("{}_", kDefaultGroup)));
}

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

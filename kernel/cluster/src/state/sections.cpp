#include "state/sections.h"

#include "tenon/base/endian.h"

#include <array>

namespace tenon::broker {
namespace {

constexpr char kSectionsVersion = 1;
constexpr std::size_t kSectionHeadBytes = 5;
constexpr std::size_t kQueueValueHeadBytes = 12;

}  // namespace

SectionWriter::SectionWriter()
    : bytes_(1, kSectionsVersion) {}

SectionWriter& SectionWriter::add(SectionKind kind, std::string_view body) {
  std::array<char, kSectionHeadBytes> head{static_cast<char>(kind)};
  store_be(&head[1], static_cast<std::uint32_t>(body.size()));
  bytes_.append(head.data(), head.size()).append(body);
  return *this;
}

SectionWriter& SectionWriter::add(SectionKind kind, const QueueValue& entry) {
  std::string body(kQueueValueHeadBytes, '\0');
  store_be(body.data(), entry.queue_id);
  store_be(&body[4], entry.value);
  return add(kind, body.append(entry.topic));
}

Result<std::vector<Section>> read_sections(std::string_view bytes) {
  if (bytes.empty() || bytes.front() != kSectionsVersion) {
    return Error{Errc::kIncompatible,
                 "the metadata is of another version than 1; run the same release on all brokers "
                 "of the group"};
  }
  bytes.remove_prefix(1);
  std::vector<Section> sections;
  while (!bytes.empty()) {
    if (bytes.size() < kSectionHeadBytes ||
        load_be<std::uint32_t>(&bytes[1]) > bytes.size() - kSectionHeadBytes) {
      return Error{Errc::kCorrupt, "a section of the metadata is cut short"};
    }
    const std::string_view body =
        bytes.substr(kSectionHeadBytes, load_be<std::uint32_t>(&bytes[1]));
    sections.push_back({static_cast<SectionKind>(bytes.front()), body});
    bytes.remove_prefix(kSectionHeadBytes + body.size());
  }
  return sections;
}

Result<QueueValue> read_queue_value(std::string_view body) {
  if (body.size() <= kQueueValueHeadBytes || load_be<std::int64_t>(&body[4]) < 0) {
    return Error{Errc::kCorrupt, "a queue entry of the metadata has no topic or a negative value"};
  }
  return QueueValue{body.substr(kQueueValueHeadBytes),
                    load_be<std::uint32_t>(body.data()),
                    load_be<std::int64_t>(&body[4])};
}

}  // namespace tenon::broker

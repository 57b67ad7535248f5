#include "tenon/store_format/queue_origins.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <span>
#include <unordered_set>

namespace tenon::store_format {

namespace {

constexpr std::string_view kOriginsMagic = "TNQO";
constexpr std::uint32_t kOriginsVersion = 1;
constexpr std::size_t kOriginsHeadBytes = 8;
constexpr std::size_t kOriginFixedBytes = 25;
/// Two entries for each of the million queues that a store can have, with the longest names.
constexpr std::size_t kOriginsFileMax = std::size_t{1} << 30;

std::uint32_t checksum_of_origin(std::string_view entry) noexcept {
  return tenon::crc32(std::as_bytes(std::span(entry.substr(4))));
}

/// Adds the entry at the start of `rest`. @return its bytes; 0 if there is no sound one
std::size_t take_origin(std::string_view rest, OriginsFile& file) {
  if (rest.size() <= kOriginFixedBytes) {
    return 0;
  }
  const std::size_t bytes = kOriginFixedBytes + load_be<std::uint8_t>(&rest[24]);
  const QueueOrigin origin{load_be<std::uint64_t>(&rest[8]), load_be<std::int64_t>(&rest[16])};
  if (bytes == kOriginFixedBytes || bytes > rest.size() || origin.offset < 0 ||
      origin.offset > kQueueOffsetMax ||
      load_be<std::uint32_t>(rest.data()) != checksum_of_origin(rest.substr(0, bytes))) {
    return 0;
  }
  const std::string_view topic = rest.substr(kOriginFixedBytes, bytes - kOriginFixedBytes);
  if (topic != kOtherLmqs || file.damaged_bytes == 0) {
    file.origins.add(topic, load_be<std::uint32_t>(&rest[4]), origin);
  }
  return bytes;
}

}  // namespace

void QueueOrigins::add(std::string_view topic, std::uint32_t queue_id, QueueOrigin origin) {
  highest_ = std::max(highest_, origin.phys);
  if (topic == kOtherLmqs) {
    other_lmqs_ = std::max(other_lmqs_, origin.phys);
    return;
  }
  Topic& known = topics_[std::string(topic)];
  if (queue_id != kWholeTopic) {
    origin.phys = std::max(origin.phys, known.deleted.value_or(0));
    size_ += known.queues.insert_or_assign(queue_id, origin).second ? 1u : 0u;
    return;
  }
  size_ += known.deleted ? 0u : 1u;
  known.deleted = std::max(origin.phys, known.deleted.value_or(0));
  size_ -= std::erase_if(known.queues,
                         [&](const auto& queue) { return queue.second.phys <= origin.phys; });
}

void QueueOrigins::replace(std::string_view topic, std::uint64_t deleted_at) {
  if (const auto known = topics_.find(topic); known != topics_.end()) {
    size_ -= known->second.queues.size() + (known->second.deleted ? 1u : 0u);
    topics_.erase(known);
  }
  add(topic, kWholeTopic, {deleted_at, 0});
}

void QueueOrigins::delete_other_lmqs(std::uint64_t phys, std::span<const std::string_view> spared) {
  for (const std::string_view name : spared) {
    const auto [it, added] = topics_.try_emplace(std::string(name));
    if (!it->second.deleted) {
      it->second.deleted = added ? other_lmqs_ : 0;
      ++size_;
    }
  }
  add(kOtherLmqs, kWholeTopic, {phys, 0});
  const std::unordered_set<std::string_view> stays(spared.begin(), spared.end());
  for (auto it = topics_.lower_bound(kLmqPrefix);
       it != topics_.end() && it->first.starts_with(kLmqPrefix);) {
    const auto lmq = it++;
    if (stays.contains(lmq->first)) {
      continue;
    }
    add(lmq->first, kWholeTopic, {phys, 0});
    if (lmq->second.queues.empty() && lmq->second.deleted == other_lmqs_) {
      topics_.erase(lmq);
      --size_;
    }
  }
}

std::optional<QueueOrigin> QueueOrigins::find(std::string_view topic,
                                              std::uint32_t queue_id) const {
  const auto known = topics_.find(topic);
  if (known == topics_.end()) {
    return is_exception(topic, 0) ? std::optional(QueueOrigin{other_lmqs_, 0}) : std::nullopt;
  }
  const auto& [deleted, queues] = known->second;
  if (const auto own = queues.find(queue_id); own != queues.end()) {
    return own->second;
  }
  return deleted ? std::optional(QueueOrigin{*deleted, 0}) : std::nullopt;
}

bool QueueOrigins::follow_end(std::uint64_t end) {
  if (highest_ <= end) {
    return false;
  }
  highest_ = end;
  other_lmqs_ = std::min(other_lmqs_, end);
  for (auto& [name, topic] : topics_) {
    if (topic.deleted) {
      topic.deleted = std::min(*topic.deleted, end);
    }
    for (auto& [id, origin] : topic.queues) {
      origin.phys = std::min(origin.phys, end);
    }
  }
  return true;
}

bool QueueOrigins::remove_expired(std::uint64_t log_min) {
  const std::size_t before = size_;
  other_lmqs_ = other_lmqs_ > log_min ? other_lmqs_ : 0;
  for (auto& [name, topic] : topics_) {
    if (is_exception(name, log_min)) {
      continue;
    }
    if (topic.deleted && *topic.deleted <= log_min) {
      topic.deleted.reset();
      --size_;
    }
    // An offset stays: nothing else may know it.
    size_ -= std::erase_if(topic.queues, [&](const auto& queue) {
      return queue.second.phys <= log_min && queue.second.offset == 0;
    });
  }
  std::erase_if(topics_, [](const auto& topic) {
    return !topic.second.deleted && topic.second.queues.empty();
  });
  return size_ != before;
}

std::string QueueOrigins::encode() const {
  std::string out(kOriginsMagic);
  out.resize(kOriginsHeadBytes);
  store_be(&out[4], kOriginsVersion);
  for_each([&](std::string_view topic, std::uint32_t queue_id, QueueOrigin origin) {
    append_origin_entry(out, topic, queue_id, origin);
  });
  return out;
}

void append_origin_entry(std::string& out,
                         std::string_view topic,
                         std::uint32_t queue_id,
                         QueueOrigin origin) {
  const std::size_t at = out.size();
  out.resize(at + kOriginFixedBytes);
  store_be(&out[at + 4], queue_id);
  store_be(&out[at + 8], origin.phys);
  store_be(&out[at + 16], origin.offset);
  store_be(&out[at + 24], static_cast<std::uint8_t>(topic.size()));
  out.append(topic);
  store_be(&out[at], checksum_of_origin(std::string_view(out).substr(at)));
}

std::string origins_path(const std::string& root) {
  return root + "/queue_origins";
}

Result<OriginsFile> parse_origins(std::string_view bytes) {
  if (bytes.size() < kOriginsHeadBytes || !bytes.starts_with(kOriginsMagic)) {
    return Error{Errc::kCorrupt, fmt::format("it does not begin with {}", kOriginsMagic)};
  }
  if (const auto version = load_be<std::uint32_t>(&bytes[4]); version != kOriginsVersion) {
    return Error{Errc::kIncompatible,
                 fmt::format("it has version {}, and this release of Tenon reads version {}",
                             version,
                             kOriginsVersion)};
  }
  OriginsFile file;
  file.bytes = bytes.size();
  for (std::size_t at = kOriginsHeadBytes; at < bytes.size();) {
    if (const std::size_t taken = take_origin(bytes.substr(at), file); taken > 0) {
      ++file.entries;
      at += taken;
      continue;
    }
    if (file.damaged_bytes++ == 0) {
      file.damaged_at = at;
    }
    ++at;
  }
  return file;
}

Result<OriginsFile> read_origins(const std::string& root) {
  const std::string path = origins_path(root);
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> in(std::fopen(path.c_str(), "rbe"),
                                                           std::fclose);
  if (in == nullptr) {
    return errno == ENOENT ? Result<OriginsFile>(OriginsFile{}) : os_error("open " + path, errno);
  }
  std::string bytes;
  std::array<char, 16'384> part{};
  for (std::size_t got = part.size(); got == part.size() && bytes.size() <= kOriginsFileMax;) {
    got = std::fread(part.data(), 1, part.size(), in.get());
    bytes.append(part.data(), got);
  }
  if (std::ferror(in.get()) != 0) {
    return os_error("read " + path, errno);
  }
  auto file = bytes.size() <= kOriginsFileMax
                  ? parse_origins(bytes)
                  : Error{Errc::kLimit, fmt::format("it has more than {} bytes", kOriginsFileMax)};
  if (!file) {
    return Error{
        file.error().code,
        fmt::format("{} cannot be used: {}; restore it, or move it away, at the price that "
                    "messages of deleted topics may come back; nothing was changed",
                    path,
                    file.error().detail)};
  }
  return file;
}

}  // namespace tenon::store_format

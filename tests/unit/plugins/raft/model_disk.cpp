#include "model_disk.h"

#include "codec.h"
#include "log_entries.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace tenon::raft::sim {

namespace {
constexpr std::uint32_t kRecordMagic = 0xdaa320a7;
constexpr std::uint32_t kFieldBytes = 24;
constexpr std::size_t kPageBytes = 8;

/// What the disk has once all dirty pages are written.
std::string written_back(const ModelFiles::File& file) {
  std::string bytes = file.cached;
  for (const std::size_t at : file.failed) {
    if (at < bytes.size()) {
      bytes[at] = at < file.durable.size() ? file.durable[at] : '\0';
    }
  }
  return bytes;
}
}  // namespace

void expect(bool condition, const char* otherwise) {
  if (!condition) {
    throw Violation(otherwise);
  }
}

void Hazards::may_die() {
  if (calls_to_live != 0 && --calls_to_live == 0) {
    throw Death{};
  }
}

void Hazards::need_space() const {
  if (full) {
    throw Failure(TENON_FULL, "no space left on device");
  }
}

void ModelFiles::damage(Dice& dice) {
  const auto chosen =
      std::next(files.begin(), static_cast<std::ptrdiff_t>(dice.below(files.size())));
  std::string& bytes = chosen->second.cached;
  const std::size_t used = bytes.find_last_not_of('\0') + 1;
  if (used == 0 || dice.one_in(5)) {
    files.erase(chosen);
    return;
  }
  const std::size_t at = dice.one_in(2) ? dice.below(used) : used - 1 - dice.below(used) / 8;
  if (dice.one_in(4)) {
    bytes.resize(at);
  } else {
    bytes[at] ^= 4;
  }
  chosen->second.durable = bytes;
}

void ModelFiles::cut_power(Dice& dice) {
  std::erase_if(files, [&](const auto& named) { return !named.second.listed && dice.one_in(2); });
  for (auto& named : files) {
    File& file = named.second;
    file.cached = written_back(file);
    file.failed.clear();
    if (file.cached == file.durable) {
      continue;
    }
    const std::uint64_t kept_in_8 = dice.below(9);
    file.durable.resize(dice.one_in(2) ? file.cached.size() : file.durable.size());
    const std::size_t common = std::min(file.cached.size(), file.durable.size());
    for (std::size_t at = 0; at < common; at += 4 * kPageBytes) {
      if (dice.below(8) < kept_in_8) {
        file.cached.copy(file.durable.data() + at, std::min(4 * kPageBytes, common - at), at);
      }
    }
    file.cached = file.durable;
  }
}

std::vector<std::string> ModelFiles::list() {
  std::vector<std::string> names;
  names.reserve(files.size());
  for (const auto& named : files) {
    names.push_back(named.first);
  }
  return names;
}

void ModelFiles::create(const std::string& name, std::string_view content) {
  hazards_.may_die();
  hazards_.need_space();
  ++hazards_.syncs;
  files[name] = {std::string(content), std::string(content)};
}

void ModelFiles::begin(const std::string& name, std::string_view content) {
  hazards_.may_die();
  hazards_.need_space();
  files[name] = {std::string(content), {}, false};
}

void ModelFiles::remove(const std::string& name) {
  hazards_.may_die();
  hazards_.syncs += files.erase(name);
}

std::string ModelFiles::read(const std::string& name, std::uint64_t offset, std::size_t bytes) {
  const auto found = files.find(name);
  return found == files.end() || offset > found->second.cached.size()
             ? std::string()
             : found->second.cached.substr(offset, bytes);
}

void ModelFiles::write(const std::string& name, std::uint64_t offset, std::string_view bytes) {
  hazards_.may_die();
  std::string& cached = files.at(name).cached;
  if (offset + bytes.size() > cached.size()) {
    hazards_.need_space();
    cached.resize(offset + bytes.size());
  }
  cached.replace(offset, bytes.size(), bytes);
  std::set<std::size_t>& failed = files.at(name).failed;
  failed.erase(failed.lower_bound(offset), failed.lower_bound(offset + bytes.size()));
}

void ModelFiles::truncate(const std::string& name, std::uint64_t size) {
  hazards_.may_die();
  files.at(name).cached.resize(size);
}

void ModelFiles::sync(const std::string& name) {
  if (hazards_.calls_to_live == 1 && name != kDirectory) {  // it dies of a failed write
    File& file = files.at(name);
    for (std::size_t at = 0; at < file.cached.size(); ++at) {
      if (at >= file.durable.size() || file.cached[at] != file.durable[at]) {
        file.failed.insert(at);
      }
    }
  }
  hazards_.may_die();
  ++hazards_.syncs;
  if (name == kDirectory) {
    for (auto& named : files) {
      named.second.listed = true;
    }
    return;
  }
  File& file = files.at(name);
  file.durable = written_back(file);
}

void ModelFiles::evict(const std::string& name, std::uint64_t offset, std::size_t bytes) {
  sync(name);
  File& file = files.at(name);
  file.cached.replace(offset, bytes, file.durable, offset, bytes);
}

std::size_t walk_records(std::string_view bytes, const std::function<void(std::uint64_t)>& visit) {
  std::size_t at = 0;
  while (bytes.size() - at >= 8) {
    const auto size = load_be<std::uint32_t>(bytes.data() + at);
    if (size < 8 || size > bytes.size() - at) {
      break;
    }
    if (load_be<std::uint32_t>(bytes.data() + at + 4) == kRecordMagic) {
      if (size < kFieldBytes ||
          bytes.substr(at + kFieldBytes, size - kFieldBytes).find('\0') != std::string_view::npos) {
        break;
      }
      visit(load_be<std::uint64_t>(bytes.data() + at + 16));
    } else if (bytes.substr(at, 8) != filler_head(size)) {
      break;
    }
    at += size;
  }
  return at;
}

std::string ModelLog::append_record(std::uint64_t id,
                                    std::uint64_t queue_offset,
                                    std::uint32_t body_bytes) {
  std::string record = Writer().put(kFieldBytes + body_bytes, kRecordMagic, id, queue_offset).out;
  record.append(body_bytes, 'b');
  const auto room = static_cast<std::uint32_t>(kSegmentBytes - end() % kSegmentBytes);
  if (record.size() + 8 > room) {
    bytes += filler_head(room);
    bytes.append(room - 8, '\0');
  }
  bytes += record;
  return record;
}

std::uint64_t ModelLog::queue_offset_at(std::uint64_t offset) const {
  std::uint64_t next = first_queue_offset;
  walk_records(std::string_view(bytes).substr(0, offset - min),
               [&](std::uint64_t used) { next = used + 1; });
  return next;
}

void ModelLog::expire_a_segment() {
  const std::uint64_t next = min + kSegmentBytes;
  if (next <= floor && next <= durable && next < end()) {
    expect(next <= ever_visible, "retention may delete what is not committed");
    first_queue_offset = queue_offset_at(next);
    bytes.erase(0, kSegmentBytes);
    min = next;
  }
}

void ModelLog::cut_power(Dice& dice) {
  const std::uint64_t one_lost_in = 1 + dice.below(24);
  for (std::size_t at = durable - min; at < bytes.size(); at += kPageBytes) {
    if (dice.one_in(one_lost_in)) {
      std::fill_n(bytes.data() + at, std::min(kPageBytes, bytes.size() - at), '\0');
    }
  }
  durable += walk_records(std::string_view(bytes).substr(durable - min), [](std::uint64_t) {});
  bytes.resize(durable - min);
}

void ModelLog::damage(Dice& dice, std::uint64_t from) {
  if (from < end() && !dice.one_in(3)) {
    // Not in the padding of a filler, which nobody reads.
    const std::size_t at = bytes.find_first_not_of('\0', from - min + dice.below(end() - from));
    if (at != std::string::npos) {
      bytes[at] ^= 4;
    }
  } else {
    bytes.resize(dice.below(bytes.size() + 1));
  }
  bytes.resize(walk_records(bytes, [](std::uint64_t) {}));
  durable = std::min(durable, end());
}

bool ModelLog::read(std::uint64_t start,
                    std::uint32_t length,
                    const std::function<void(std::string_view)>& visit) {
  if (start < min || start + length > end()) {
    return false;
  }
  expect(start / kSegmentBytes == (start + length - 1) / kSegmentBytes, "a read crosses a segment");
  visit(std::string_view(bytes).substr(start - min, length));
  return true;
}

void ModelLog::append(std::uint64_t start, std::string_view data, std::uint32_t zeros) {
  hazards_.may_die();
  hazards_.need_space();
  expect(start == end(), "bytes do not continue the log");
  bytes.append(data).append(zeros, '\0');
}

void ModelLog::flush(std::uint64_t upto) {
  hazards_.may_die();
  durable = std::max(durable, std::min(upto, end()));
}

void ModelLog::truncate(std::uint64_t to) {
  hazards_.may_die();
  expect((to >= ever_visible || may_shrink) && to >= min && to <= end(),
         "the log is cut below what was visible");
  bytes.resize(to - min);
  durable = std::min(durable, to);
  ++cuts;
}

void ModelLog::reset(std::uint64_t start) {
  hazards_.may_die();
  expect(start >= ever_visible || may_shrink, "the log is reset to below what was visible");
  bytes.clear();
  min = durable = start;
  first_queue_offset = 0;
  ++resets;
  hazards_.calls_to_live = std::exchange(hazards_.calls_to_live_in_reset, 0);
  hazards_.may_die();
}

}  // namespace tenon::raft::sim

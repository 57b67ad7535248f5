#include "entry_index.h"

#include "codec.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>

namespace tenon::raft {

namespace {

constexpr std::uint32_t kIndexMagic = 0x52515249;
constexpr std::uint32_t kIndexVersion = 1;
constexpr std::size_t kRecordBytes = 40;  // the head has the same size

std::string index_name(std::uint64_t segment) {
  return fmt::format("{:020}.index", segment);
}

std::string bodies_name(std::uint64_t segment) {
  return fmt::format("{:020}.bodies", segment);
}

std::uint64_t bodies_end(const StoredEntry& entry) {
  return entry.body_offset + (entry.in_log() ? 0 : entry.length);
}

/// Linux marks a page clean when its write fails, so a sync alone would leave it in memory only. ext4
/// also takes its block for written until the page is dropped.
void rewrite_from(Files& files, const std::string& name, std::uint64_t offset) {
  constexpr std::size_t kStepBytes = 2U << 20;  // the page cache drops only whole folios
  for (std::string bytes;
       !(bytes = files.read(name, offset, kStepBytes - offset % kStepBytes)).empty();
       offset += bytes.size()) {
    files.evict(name, offset - offset % kStepBytes, kStepBytes);
    files.write(name, offset, bytes);
  }
}

}  // namespace

std::optional<std::string> StoredEntry::read_body(Files& files) const {
  std::string body =
      length == 0 ? std::string() : files.read(bodies_name(segment), body_offset, length);
  if (body.size() != length || crc_of(body) != crc) {
    return std::nullopt;
  }
  return body;
}

EntryIndex::EntryIndex(Files& files, Options options)
    : disk_(files),
      options_(options) {}

void EntryIndex::throw_damaged(std::uint64_t segment) const {
  damaged_ = true;
  throw Failure(TENON_CORRUPT,
                fmt::format("the Raft file '{}' is missing or damaged", index_name(segment)));
}

std::optional<EntryIndex::File> EntryIndex::read_head(const std::string& name) const {
  const std::string head = disk_.read(name, 0, kRecordBytes);
  if (head.size() != kRecordBytes) {
    return std::nullopt;
  }
  std::uint32_t magic = 0;
  std::uint32_t version = 0;
  File file;
  Reader(head).get(magic,
                   version,
                   file.before.start,
                   file.before.index,
                   file.before.term,
                   file.check_before,
                   file.before.check);
  file.before.segment = file.before.start;
  if (magic != kIndexMagic || file.before.check != crc_of({head.data(), kRecordBytes - 4}) ||
      name != index_name(file.before.start)) {
    return std::nullopt;
  }
  if (version != kIndexVersion) {
    throw Failure(
        TENON_INCOMPATIBLE,
        fmt::format("the Raft file '{}' has version {}, and this release reads version {}",
                    name,
                    version,
                    kIndexVersion));
  }
  return file;
}

std::vector<std::string> EntryIndex::read_heads() {
  std::vector<std::string> names = disk_.list();
  std::sort(names.begin(), names.end());
  const auto exists = [&](const std::string& name) {
    return std::binary_search(names.begin(), names.end(), name);
  };
  std::vector<std::string> strays;
  bool gap = false;
  files_.clear();
  for (const std::string& name : names) {
    if (name.ends_with(".bodies") && !exists(name.substr(0, 20) + ".index")) {
      strays.push_back(name);
    }
    if (!name.ends_with(".index")) {
      continue;
    }
    const auto file = read_head(name);
    gap = gap || !file ||
          (!files_.empty() && file->before.start != last_segment() + options_.segment_bytes);
    if (gap) {
      strays.insert(strays.end(), {name, name.substr(0, 20) + ".bodies"});
      continue;
    }
    files_.push_back(*file);
    if (!exists(bodies_name(last_segment()))) {
      disk_.create(bodies_name(last_segment()), {});
    }
  }
  return strays;
}

StoredEntry EntryIndex::find_applied(std::uint64_t applied) const {
  if (files_.empty() || applied + 1 < first()) {
    damaged_ = true;
    throw Failure(TENON_CORRUPT, "Raft index files are missing or damaged");
  }
  const File& from = file_after(applied);
  const auto known = applied == from.before.index ? from.before : read(from, applied);
  if (!known) {
    throw_damaged(from.before.start);
  }
  return *known;
}

void EntryIndex::rewrite_after(const StoredEntry& applied) {
  const File& from = file_after(applied.index);
  for (std::uint64_t segment = applied.segment; segment <= last_segment();
       segment += options_.segment_bytes) {
    const bool partly = segment == applied.segment;
    rewrite_from(disk_,
                 index_name(segment),
                 partly ? (applied.index - from.before.index) * kRecordBytes : 0);
    rewrite_from(disk_, bodies_name(segment), partly ? bodies_end(applied) : 0);
  }
}

void EntryIndex::recover(std::uint64_t applied,
                         const std::function<bool(const StoredEntry&)>& intact) {
  read_heads();
  if (files_.empty() && applied == 0) {
    return;
  }
  // Only what is read after this counts: until then Linux may drop a page that the disk does not have.
  rewrite_after(find_applied(applied));
  const std::vector<std::string> strays = read_heads();
  last_ = find_applied(applied);
  const std::uint64_t applied_segment = last_.segment;
  for (;;) {
    const File& file = file_after(last());
    if (file.before.start != last_.segment) {
      if (file.check_before != last_.check && options_.guard_cuts) {
        break;
      }
      last_ = file.before;
    }
    const auto next = read(file, last() + 1);
    if (!next || next->start != end() || next->body_offset != bodies_end(last_) || !intact(*next)) {
      break;
    }
    remember(*next);
  }
  for (const std::string& name : strays) {
    disk_.remove(name);
  }
  dirty_.insert(Files::kDirectory);
  while (last_segment() > last_.segment) {
    remove_files(last_segment());
    files_.pop_back();
  }
  cut(last());
  for (std::uint64_t segment = applied_segment; segment <= last_segment();
       segment += options_.segment_bytes) {
    dirty_.insert({index_name(segment), bodies_name(segment)});
  }
}

void EntryIndex::clear() {
  for (const std::string& name : disk_.list()) {
    if (name.ends_with(".index") || name.ends_with(".bodies")) {
      disk_.remove(name);
    }
  }
  forget();
}

void EntryIndex::forget() {
  damaged_ = false;
  files_.clear();
  cache_.clear();
  dirty_.clear();
  last_ = {};
}

void EntryIndex::restart(std::uint64_t index, std::uint64_t term, std::uint64_t start) {
  clear();
  last_.index = index;
  last_.term = term;
  add_file(start);
  for (const std::string& name : take_dirty()) {
    disk_.sync(name);
  }
}

void EntryIndex::add_file(std::uint64_t segment) {
  Writer head;
  head.put(kIndexMagic, kIndexVersion, segment, last_.index, last_.term, last_.check);
  File file{.before = {{.index = last_.index, .term = last_.term, .start = segment},
                       segment,
                       0,
                       crc_of(head.out)},
            .check_before = last_.check};
  head.put(file.before.check);
  const auto make = options_.defer_syncs ? &Files::begin : &Files::create;
  (disk_.*make)(bodies_name(segment), {});
  (disk_.*make)(index_name(segment), head.out);
  dirty_.insert({index_name(segment), Files::kDirectory});
  files_.push_back(file);
  last_ = file.before;
  allocated_ = kRecordBytes;
}

void EntryIndex::remove_files(std::uint64_t segment) {
  for (const std::string& name : {index_name(segment), bodies_name(segment)}) {
    disk_.remove(name);
    dirty_.erase(name);
  }
}

/// The file in which the entry after this one belongs.
const EntryIndex::File& EntryIndex::file_after(std::uint64_t index) const {
  return *std::prev(std::partition_point(
      files_.begin(), files_.end(), [index](const File& f) { return f.before.index <= index; }));
}

std::uint32_t EntryIndex::check_of(std::uint32_t previous,
                                   std::uint64_t index,
                                   std::string_view record) const {
  return crc_of(Writer().put(options_.guard_cuts ? previous : 0U, index).out.append(record));
}

std::optional<StoredEntry> EntryIndex::read(const File& file, std::uint64_t index) const {
  const std::uint64_t offset = (index - file.before.index) * kRecordBytes;
  const std::string bytes = disk_.read(index_name(file.before.start), offset - 4, 4 + kRecordBytes);
  if (bytes.size() != 4 + kRecordBytes) {
    return std::nullopt;
  }
  Reader in(bytes);
  const auto previous = in.next<std::uint32_t>();
  StoredEntry e{{.index = index}, file.before.start};
  std::uint16_t kind = 0;
  in.get(e.term, e.start, e.body_offset, e.length, e.crc, kind, e.node, e.check);
  e.kind = static_cast<Kind>(kind);
  if (e.term == 0 || e.check != check_of(previous, index, {bytes.data() + 4, kRecordBytes - 4})) {
    return std::nullopt;
  }
  return e;
}

StoredEntry EntryIndex::at(std::uint64_t index) const {
  require(index + 1 >= first() && index <= last(), "a Raft entry outside the log was asked for");
  if (index + 1 == first()) {
    return files_.empty() ? StoredEntry{} : files_.front().before;
  }
  if (is_recent(index)) {
    return cache_[cache_.size() - 1 - (last() - index)];
  }
  const File& file = file_after(index - 1);
  const auto entry = read(file, index);
  if (!entry) {
    throw_damaged(file.before.start);
  }
  return *entry;
}

std::optional<std::uint64_t> EntryIndex::start_after_term(std::uint64_t term) const {
  std::optional<std::uint64_t> found;
  for (std::uint64_t low = first(), high = last() + 1; low < high;) {
    const std::uint64_t middle = low + (high - low) / 2;
    if (const auto entry = read(file_after(middle - 1), middle); entry && entry->term > term) {
      found = entry->start;
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  return found;
}

void EntryIndex::remember(const StoredEntry& entry) {
  last_ = entry;
  cache_.push_back(entry);
  if (cache_.size() > options_.cached_entries) {
    cache_.pop_front();
  }
}

void EntryIndex::append(const Entry& entry, std::string_view body) {
  require(!files_.empty() && entry.index == last() + 1 && (!entry.in_log() || entry.start == end()),
          "a Raft entry does not continue the log");
  if (end() == last_segment() + options_.segment_bytes) {
    add_file(end());
  }
  StoredEntry e{entry, last_segment(), bodies_end(last_)};
  e.start = end();
  require(e.end() <= e.segment + options_.segment_bytes,
          "a Raft entry crosses the end of a segment");
  if (!e.in_log() && !body.empty()) {
    disk_.write(bodies_name(e.segment), e.body_offset, body);
    dirty_.insert(bodies_name(e.segment));
  }
  Writer record;
  record.put(
      e.term, e.start, e.body_offset, e.length, e.crc, static_cast<std::uint16_t>(e.kind), e.node);
  e.check = check_of(last_.check, e.index, record.out);
  record.put(e.check);
  std::string name = index_name(e.segment);
  const std::uint64_t offset = (e.index - files_.back().before.index) * kRecordBytes;
  if (offset + kRecordBytes > allocated_ && options_.guard_cuts) {
    const std::string zeros(kRecordBytes + options_.growth_bytes, '\0');
    disk_.write(name, offset, zeros);
    allocated_ = offset + zeros.size();
  }
  disk_.write(name, offset, record.out);
  dirty_.insert(std::move(name));
  remember(e);
}

void EntryIndex::cut(std::uint64_t index) {
  if (files_.empty()) {
    return;
  }
  const File file = file_after(index);
  const StoredEntry kept = index == file.before.index ? file.before : at(index);
  while (last_segment() > file.before.start) {
    remove_files(last_segment());
    files_.pop_back();
  }
  while (!cache_.empty() && cache_.back().index > index) {
    cache_.pop_back();
  }
  last_ = kept;
  allocated_ = (index - file.before.index + 1) * kRecordBytes;
  disk_.truncate(index_name(kept.segment), allocated_);
  if (options_.guard_cuts) {
    disk_.sync(index_name(kept.segment));
  }
  disk_.truncate(bodies_name(kept.segment), bodies_end(kept));
}

std::vector<std::string> EntryIndex::compact(std::uint64_t min_offset) {
  std::vector<std::string> names;
  for (; files_.size() > 1 && files_[1].before.start <= min_offset; files_.pop_front()) {
    names.insert(names.end(), {index_name(start()), bodies_name(start())});
  }
  return names;
}

}  // namespace tenon::raft

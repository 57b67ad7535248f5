#include "state_files.h"

#include "codec.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

namespace tenon::raft {

namespace {

constexpr std::uint32_t kSlotMagic = 0x52515253;
constexpr std::uint32_t kSlotVersion = 1;
constexpr std::size_t kSlotHeadBytes = 20;
constexpr std::array kCheckpointFiles{"checkpoint", "checkpoint.copy"};

struct Slot {
  std::uint64_t sequence = 0;
  std::string value;
};

std::string encode_slot(std::uint64_t sequence, std::string_view value) {
  Writer slot;
  slot.put(kSlotMagic, kSlotVersion, sequence, static_cast<std::uint32_t>(value.size()));
  slot.out += value;
  return std::move(slot.put(crc_of(slot.out)).out);
}

/// Nothing if it is torn, damaged or missing.
std::optional<Slot> read_slot(Files& files,
                              const std::string& name,
                              std::uint64_t offset = 0,
                              std::size_t max_bytes = SIZE_MAX) {
  const std::string bytes = files.read(name, offset, max_bytes);
  Reader in(bytes);
  if (bytes.size() < kSlotHeadBytes || in.next<std::uint32_t>() != kSlotMagic) {
    return std::nullopt;
  }
  Slot slot;
  std::uint32_t version = 0;
  std::uint32_t length = 0;
  in.get(version, slot.sequence, length);
  if (std::size_t{length} + 4 > in.rest().size()) {
    return std::nullopt;
  }
  slot.value = in.take(length);
  if (in.next<std::uint32_t>() != crc_of({bytes.data(), kSlotHeadBytes + length})) {
    return std::nullopt;
  }
  if (version != kSlotVersion) {
    throw Failure(
        TENON_INCOMPATIBLE,
        fmt::format("the Raft file '{}' has version {}, and this release reads version {}",
                    name,
                    version,
                    kSlotVersion));
  }
  return slot;
}

}  // namespace

std::string NodeState::encode() const {
  return Writer()
      .put(node, disk, group, term, vote, lost.index, std::uint64_t{0}, lost.term)
      .members(members)
      .put(format, std::uint8_t{needs_base})
      .out;
}

NodeState NodeState::decode(std::string_view bytes) {
  Reader in(bytes);
  NodeState s;
  std::uint64_t unused = 0;
  in.get(s.node, s.disk, s.group, s.term, s.vote, s.lost.index, unused, s.lost.term);
  s.members = in.members();
  if (in.rest().empty()) {
    s.format = 1;
    s.needs_base = s.lost.index != 0;  // there it is the base of a reset that is under way
    return s;
  }
  in.get(s.format);
  s.needs_base = in.next<std::uint8_t>() != 0;
  if (s.format > kFormat) {
    throw Failure(
        TENON_INCOMPATIBLE,
        fmt::format(
            "the Raft files have format {}, and this release reads 1 to {}", s.format, kFormat));
  }
  return s;
}

std::string AppliedState::encode() const {
  return Writer().put(position.index, position.offset, std::uint8_t{stopped}).out;
}

AppliedState AppliedState::decode(std::string_view bytes) {
  Reader in(bytes);
  AppliedState s;
  in.get(s.position.index, s.position.offset);
  s.stopped = in.next<std::uint8_t>() != 0;
  return s;
}

std::optional<Acknowledged> Acknowledged::load(Files& files) {
  const auto slot = read_slot(files, kFile);
  if (!slot) {
    return std::nullopt;
  }
  Acknowledged a;
  Reader(slot->value).get(a.tip.term, a.tip.index, a.first_segment);
  return a;
}

std::string Acknowledged::encode() const {
  return encode_slot(0, Writer().put(tip.term, tip.index, first_segment).out);
}

std::optional<Checkpoint> Checkpoint::load(Files& files) {
  std::optional<Checkpoint> newest;
  for (const char* name : kCheckpointFiles) {
    const auto slot = read_slot(files, name);
    if (slot && newest && slot->sequence == newest->position.index) {
      newest->has_copy = true;
    } else if (slot && (!newest || slot->sequence > newest->position.index)) {
      Reader in(slot->value);
      const Position position{slot->sequence, in.next<std::uint64_t>()};
      newest = {position, std::string(in.rest()), false};
    }
  }
  return newest;
}

void Checkpoint::save(Files& files) const {
  const std::string record = encode_slot(position.index, Writer().put(position.offset).out + state);
  for (const char* name : kCheckpointFiles) {
    files.create(name, record);
  }
}

SlotFile::SlotFile(Files& files, std::string name, std::uint32_t slot_bytes, std::string copy)
    : files_(files),
      name_(std::move(name)),
      copy_(std::move(copy)),
      slot_bytes_(slot_bytes) {}

std::optional<std::string> SlotFile::load() {
  const std::vector<std::string> names = files_.list();
  exists_ = std::find(names.begin(), names.end(), name_) != names.end();
  copy_exists_ = std::find(names.begin(), names.end(), copy_) != names.end();
  if (!exists_ && !copy_exists_) {
    return std::nullopt;
  }
  std::optional<Slot> newest;
  for (const std::uint32_t offset : {0U, slot_bytes_}) {
    auto slot = read_slot(files_, name_, offset, slot_bytes_);
    if (slot && (!newest || slot->sequence > newest->sequence)) {
      newest = std::move(slot);
    }
  }
  const auto copy = copy_exists_ ? read_slot(files_, copy_) : std::nullopt;
  if (copy && (!newest || copy->sequence > newest->sequence)) {
    newest = copy;
  }
  if (!newest) {
    exists_ = false;  // for an owner that can write it anew
    throw Failure(
        TENON_CORRUPT,
        fmt::format("the Raft file '{}' is damaged; keep its store and replace this node", name_));
  }
  // It may be in the page cache only, and after a failed write in a page that no sync would write.
  next_ = newest->sequence;
  save(newest->value);
  return newest->value;
}

void SlotFile::write(std::string_view value) {
  const std::string slot = encode_slot(next_, value);
  require(slot.size() <= slot_bytes_, "the Raft state does not fit its file");
  const auto put = [&](const std::string& name, bool& exists, std::size_t slots) {
    const std::size_t offset = next_ % slots * slot_bytes_;
    if (exists) {
      files_.write(name, offset, slot);
    } else {
      files_.create(name,
                    std::string(slots * slot_bytes_, '\0').replace(offset, slot.size(), slot));
      exists = true;
    }
  };
  put(name_, exists_, 2);
  if (!copy_.empty()) {
    put(copy_, copy_exists_, 1);
  }
  ++next_;
}

}  // namespace tenon::raft

#include "tenon/store_tool/log_walk.h"

#include <fmt/format.h>

#include <algorithm>

namespace tenon::store_tool {

using store_format::Verdict;

namespace {

store_format::ReadLog reader_of(const Sequence& log) {
  return [&log](std::uint64_t pos, std::uint64_t bytes) {
    const auto rest = log.at(pos);
    return rest.first(std::min(bytes, rest.size()));
  };
}

}  // namespace

bool read_record(std::span<const std::uint8_t> in, std::uint64_t phys, proto::MessageView& out) {
  const auto m = store_format::sound_record(in, phys, false);
  if (m) {
    out = m.value();
  }
  return m.has_value();
}

Finding finding_of(const Folder& folder, const Frame& frame) {
  Finding f = folder.at_log(frame.at, "log-damage", Severity::kError);
  f.text = frame.text;
  if (frame.kind == Frame::Kind::kTail) {
    f.kind = "log-tail";
    f.severity = Severity::kWarning;
  } else if (frame.has_record()) {
    f.kind = frame.kind == Frame::Kind::kTorn ? "record-torn" : "record-crc";
    f.topic = frame.record.topic;
    f.queue_id = frame.record.queue_id;
    f.queue_offset = frame.record.queue_offset;
  }
  return f;
}

LogWalk::LogWalk(const Sequence& log,
                 std::uint64_t from,
                 bool check_crc,
                 const store_format::LogEvidence& evidence)
    : log_(log),
      judge_({reader_of(log),
              std::max<std::uint64_t>(log.file_bytes(), 1),
              log.first_base(),
              log.last_end()},
             evidence,
             check_crc),
      pos_(std::max(from, log.first_base())) {}

bool LogWalk::next(Frame& frame) {
  frame = Frame{};
  if (!finished_ && log_.file_of(pos_) == nullptr) {
    const SequenceFile* behind =
        log_.file_behind(pos_);  // a missing file: the folder has a finding
    finished_ = behind == nullptr;
    pos_ = finished_ ? pos_ : behind->base;
  }
  return !finished_ && step(frame);
}

bool LogWalk::step(Frame& frame) {
  frame.at = pos_;
  Verdict verdict = judge_.at(log_.at(pos_), pos_);
  if (verdict.ends_log() && !cut_at_) {
    cut_at_ = pos_;
  }
  if (verdict.record) {
    frame.record = *verdict.record;
    if (verdict.kind == Verdict::Kind::kTorn) {
      frame.kind = Frame::Kind::kTorn;
      frame.text = "the properties have zeros where a sector has missed the disk";
    } else if (verdict.kind != Verdict::Kind::kRecord) {
      frame.kind = Frame::Kind::kBadBody;
      frame.text =
          fmt::format("the body of {} bytes does not match its CRC", frame.record.body.size());
    }
  } else if (verdict.kind == Verdict::Kind::kFiller) {
    frame.kind = Frame::Kind::kBlank;
  } else if (verdict.kind == Verdict::Kind::kDamage) {
    for (; verdict.kind == Verdict::Kind::kDamage && !verdict.record;
         verdict = judge_.at(log_.at(end_), end_)) {
      end_ = verdict.next;
    }
    pass_damage(frame, end_);
    return true;
  } else {
    return search(frame);
  }
  frame.bytes = verdict.next - pos_;
  pos_ = end_ = verdict.next;
  return true;
}

void LogWalk::pass_damage(Frame& frame, std::uint64_t next) {
  const bool zeros = log_.data_end(pos_) == pos_;
  frame.kind = Frame::Kind::kDamage;
  frame.bytes = next - pos_;
  frame.text = fmt::format(
      "{}; the next is at {}", zeros ? "zeros in place of a record" : "no record", next);
  pos_ = next;
}

/// For a whole record behind the end. Only what has data is searched: the rest of a file may be a
/// gigabyte of hole.
bool LogWalk::search(Frame& frame) {
  std::uint64_t used = 0;
  for (const SequenceFile* f = log_.file_of(pos_); f != nullptr; f = log_.file_behind(f->base)) {
    std::uint64_t at = std::max(pos_, f->base);
    const std::uint64_t data = log_.data_end(at);
    used += data - at;
    for (proto::MessageView m; at < data;
         at = store_format::next_frame(reader_of(log_), at, data, f->base + log_.file_bytes())) {
      if (read_record(log_.at(at), at, m)) {
        pass_damage(frame, at);
        return true;
      }
    }
  }
  finished_ = true;
  frame.kind = Frame::Kind::kTail;
  frame.bytes = used;
  frame.text = fmt::format("{} bytes behind the last record are no record", used);
  return used > 0;
}

}  // namespace tenon::store_tool

#include "feature/progress_file.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/json_file.h"
#include "tenon/base/log.h"
#include "tenon/host/call.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

namespace tenon::broker {
namespace {

/// Keeps the text of a few features below kProgressMaxBytes.
constexpr std::size_t kCheckpointValuesMax = 8192;

bool is_hint(const CheckpointKind& kind) {
  return (kind.flags & TENON_CHECKPOINT_HINT) != 0;
}

bool is_worth_saving(const CheckpointKind& kind, const Checkpoint& safe, const Progress& written) {
  const auto before = written.checkpoints.find(kind.name);
  if (before == written.checkpoints.end()) {
    return true;
  }
  return (kind.flags & TENON_CHECKPOINT_LAZY) != 0 ? before->second.at != safe.at
                                                   : before->second != safe;
}

/// The last line of the file. A file of a release up to 1.1.0 has none.
constexpr std::string_view kProgressSeal = "#crc32 ";

std::string sealed_progress(std::string_view text) {
  return fmt::format("{}{}{:08x}\n", text, kProgressSeal, crc32(as_bytes(text)));
}

}  // namespace

ProgressFile::ProgressFile(const std::filesystem::path& store_root, const Log& log)
    : file_(store_root / "config" / "serviceProgress"),
      log_(log) {}

Result<> ProgressFile::add(const Feature& feature) {
  for (const CheckpointKind& kind : feature.declared.checkpoints) {
    if (kind.name.empty() || kind.count > kCheckpointValuesMax ||
        kind.name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") !=
            std::string::npos) {
      return Error{Errc::kInvalid,
                   fmt::format("the checkpoint \"{}\" needs a name of a-z, 0-9, '.' and '-', and "
                               "at most {} values",
                               kind.name,
                               kCheckpointValuesMax)};
    }
    if (std::ranges::find(kinds_, kind.name, &CheckpointKind::name) != kinds_.end()) {
      return Error{Errc::kConflict,
                   fmt::format("the checkpoint \"{}\" is declared twice", kind.name)};
    }
    kinds_.push_back(kind);
    lines_.emplace_back(feature, kind, log_);
  }
  return ok();
}

void ProgressFile::load() {
  const std::scoped_lock lock(mutex_);
  const auto loaded = load_json_file(file_, [this](std::string_view text) -> Result<> {
    const std::string_view lines = text.substr(0, text.find(kProgressSeal));
    if (lines != text && sealed_progress(lines) != text) {
      return Error{Errc::kCorrupt, "it does not match its checksum"};
    }
    TENON_TRY(written_, decode_progress(lines, kinds_));
    return ok();
  });
  if (loaded.has_error()) {
    log_warn("broker",
             "{} is not used, the progress of delays, timers and transactions is read from the log",
             file_.string());
  }
  for (Line& line : lines_) {
    if (const auto saved = written_.checkpoints.find(line.kind.name);
        saved != written_.checkpoints.end()) {
      line.checkpoints.offer(saved->second);
    }
  }
}

ProgressFile::Line* ProgressFile::find(const Feature& feature, std::string_view name) {
  const auto found = std::ranges::find_if(
      lines_, [&](const Line& line) { return &line.owner == &feature && line.kind.name == name; });
  return found == lines_.end() ? nullptr : &*found;
}

bool ProgressFile::offer(const Feature& feature, std::string_view name, Checkpoint checkpoint) {
  Line* const line = find(feature, name);
  const std::vector<std::int64_t>& values = checkpoint.values;
  if (line == nullptr || !line->kind.fits(values.size()) || values.size() > kCheckpointValuesMax ||
      checkpoint.at.position > INT64_MAX ||
      std::ranges::any_of(values, [](std::int64_t value) { return value < 0; })) {
    return false;
  }
  // It would call done what this node has never seen. The next master goes on from the one before.
  if (is_hint(line->kind) || !log_.lacks_records()) {
    line->checkpoints.offer(std::move(checkpoint));
  }
  return true;
}

Checkpoints::Start ProgressFile::restore(const Feature& feature,
                                         std::string_view name,
                                         std::uint32_t which) {
  Line* const line = find(feature, name);
  if (line == nullptr) {
    return {};
  }
  if (which == TENON_RESTORE_START) {
    return line->checkpoints.start();
  }
  return {which == TENON_RESTORE_NEWEST ? line->checkpoints.newest() : line->checkpoints.safe()};
}

void ProgressFile::tell(const Line& line, std::uint32_t event, const Checkpoint* checkpoint) {
  const tenon_checkpoint told =
      checkpoint != nullptr ? record::to_abi(line.kind.name, *checkpoint) : tenon_checkpoint{};
  const tenon_checkpoint* const shown = checkpoint != nullptr ? &told : nullptr;
  const auto done =
      call_feature(line.owner, &tenon_feature::progress, "progress", host::kNoBudget, event, shown);
  if (done.has_error()) {
    log_error("broker",
              "a feature's own record of its progress is not written plugin={} reason=\"{}\"",
              line.owner.instance->id(),
              done.error().detail);
  }
}

void ProgressFile::persist() {
  const std::scoped_lock lock(mutex_);
  // A void checkpoint stays in the file until there is a better one: it tells that the log has changed.
  Progress now = written_;
  std::vector<const Checkpoint*> fresh;
  for (Line& line : lines_) {
    auto safe = line.checkpoints.safe();
    const bool is_new = safe && is_worth_saving(line.kind, *safe, written_);
    fresh.push_back(is_new ? &(now.checkpoints[line.kind.name] = std::move(*safe)) : nullptr);
  }
  if (now != written_) {
    if (const auto written = save_json_file(file_, sealed_progress(encode_progress(now)));
        written.has_error()) {
      log_error("broker",
                "the progress of delays, timers and transactions is not written, the next start "
                "reads more of the log reason=\"{}\"",
                written.error().detail);
      return;
    }
    written_ = now;
  }
  for (std::size_t i = 0; i < lines_.size(); ++i) {
    tell(lines_[i], TENON_PROGRESS_SAVED, fresh[i]);
  }
}

void ProgressFile::settled() {
  for (const Line& line : lines_) {
    tell(line, TENON_PROGRESS_SETTLED, nullptr);
  }
}

std::string ProgressFile::text_for_replicas() const {
  Progress progress;
  for (const Line& line : lines_) {
    if (auto newest = line.checkpoints.newest(); newest && !is_hint(line.kind)) {
      progress.checkpoints[line.kind.name] = std::move(*newest);
    }
  }
  return encode_progress(progress);
}

Result<> ProgressFile::adopt(std::string_view text) {
  const auto progress = decode_progress(text, kinds_);
  if (progress.has_error()) {
    return Error{Errc::kInvalid, "the master's progress: " + progress.error().detail};
  }
  for (Line& line : lines_) {
    const auto told = progress.value().checkpoints.find(line.kind.name);
    if (told != progress.value().checkpoints.end() && !is_hint(line.kind)) {
      line.checkpoints.offer(told->second);
      tell(line, TENON_PROGRESS_ADOPTED, &told->second);
    }
  }
  return ok();
}

}  // namespace tenon::broker

#include "log/last_run.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"

#include <fmt/format.h>

#include <cstring>
#include <memory>
#include <random>
#include <sstream>

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::broker {
namespace {

/// A witness is a file in shared memory. It holds the log's end, and then the path of the store's
/// config/lastRun. The 1 in its name is its version.
constexpr std::string_view kWitnessPrefix = "/dev/shm/tenon-end-1-";
constexpr std::size_t kWitnessBytes = sizeof(std::uint64_t);

std::string witness_path(std::uint64_t run) {
  return fmt::format("{}{:016x}", kWitnessPrefix, run);
}

std::optional<std::string> read_witness(const std::string& path) {
  struct stat st{};
  if (::lstat(path.c_str(), &st) != 0 || !S_ISREG(st.st_mode) || st.st_uid != ::geteuid()) {
    return std::nullopt;
  }
  const auto text = read_whole_file(path);
  return text && text.value().size() > kWitnessBytes ? std::optional(text.value()) : std::nullopt;
}

/// The witness of a killed broker whose store is gone would otherwise stay until the next boot.
void remove_orphaned_witnesses() {
  namespace fs = std::filesystem;
  std::error_code error;
  for (fs::directory_iterator it(fs::path(kWitnessPrefix).parent_path(), error);
       !error && it != fs::directory_iterator();
       it.increment(error)) {
    const std::string path = it->path();
    const auto text = path.starts_with(kWitnessPrefix) ? read_witness(path) : std::nullopt;
    if (text && ::access(text->c_str() + kWitnessBytes, F_OK) != 0) {
      ::unlink(path.c_str());
    }
  }
}

/// A new witness holds the highest possible end, until the log writes its real end there.
std::shared_ptr<std::uint64_t> create_witness(std::uint64_t run, const std::filesystem::path& of) {
  const int fd = ::open(witness_path(run).c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) {
    return nullptr;
  }
  std::error_code unknown;
  const std::string text = std::string(kWitnessBytes, '\xff') + absolute(of, unknown).string();
  void* const page = ::write(fd, text.data(), text.size()) == std::ssize(text)
                         ? ::mmap(nullptr, kWitnessBytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0)
                         : MAP_FAILED;
  ::close(fd);
  if (page == MAP_FAILED) {
    return nullptr;
  }
  return {static_cast<std::uint64_t*>(page), [](void* at) { ::munmap(at, kWitnessBytes); }};
}

/// No copying tool keeps a birth time, whereas a freed inode number is soon used again.
std::uint64_t file_identity(const std::string& path) {
  struct statx st{};
  if (::statx(AT_FDCWD, path.c_str(), 0, STATX_INO | STATX_BTIME, &st) != 0) {
    return 0;
  }
  const auto seconds = static_cast<std::uint64_t>(st.stx_btime.tv_sec);
  return (st.stx_mask & STATX_BTIME) != 0 && seconds != 0
             ? seconds * 1'000'000'000 + st.stx_btime.tv_nsec
             : st.stx_ino;
}

}  // namespace

std::string encode(const RunRecord& record) {
  const std::string text =
      fmt::format("1 {} {} {} {:d}", record.file, record.run, record.end, record.trails);
  return fmt::format("{} {}\n", text, crc32(as_bytes(text)));
}

std::optional<RunRecord> decode_run_record(std::string_view line) {
  RunRecord record;
  int version = 0;
  std::istringstream(std::string(line)) >> version >> record.file >> record.run >> record.end >>
      record.trails;
  return encode(record) == line ? std::optional(record) : std::nullopt;
}

Cut LastRun::judge() {
  const auto text = read_whole_file(file_);
  if (!text && text.error().code == Errc::kNotFound) {
    before_.trails = log_.recovered_from_crash();  // the role of the crashed run is unknown
    return before_.trails ? Cut::kLog : Cut::kNone;
  }
  const auto record = text ? decode_run_record(text.value()) : std::nullopt;
  if (!record || record->file != file_identity(file_)) {
    return Cut::kLogAndTables;
  }
  before_ = *record;
  std::uint64_t reached = before_.end;
  if (before_.run != 0 || log_.recovered_from_crash()) {
    const auto witness = read_witness(witness_path(before_.run));
    reached = UINT64_MAX;
    if (witness && !before_.trails && log_.damage().empty()) {
      std::memcpy(&reached, witness->data(), kWitnessBytes);
    }
  }
  return log_.log_bounds().frame_end < reached ? Cut::kLog : Cut::kNone;
}

void LastRun::begin() {
  const std::scoped_lock lock(mutex_);
  ::unlink(witness_path(before_.run).c_str());
  remove_orphaned_witnesses();
  std::random_device random;
  now_ = {.run = (std::uint64_t{random()} << 32) | random() | 1,
          .trails = before_.trails || log_.commits()};
  save();
}

void LastRun::set_trails(bool trails) {
  const std::scoped_lock lock(mutex_);
  if (now_.run == 0) {
    return;
  }
  ::unlink(witness_path(now_.run).c_str());  // a witness does not see a replica's appends
  if (std::exchange(now_.trails, trails) != trails) {
    save();
  }
  if (!trails) {
    log_.show_end_in(create_witness(now_.run, file_));
  }
}

void LastRun::end(std::optional<bool> trails) {
  const std::scoped_lock lock(mutex_);
  if (const std::uint64_t run = now_.run; run != 0) {
    now_ = {.end = log_.log_bounds().frame_end, .trails = trails.value_or(before_.trails)};
    if (save()) {
      ::unlink(witness_path(run).c_str());
    }
  }
}

bool LastRun::save() {
  auto draft = FileDraft::open(file_, {.make_directory = true});
  now_.file = file_identity(file_.string() + ".tmp");
  return draft && draft.value().write(encode(now_)) && draft.value().commit();
}

}  // namespace tenon::broker

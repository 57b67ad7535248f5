#include "tables/table_file.h"

#include "tables/limits.h"

#include "tenon/base/crc32.h"
#include "tenon/base/endian.h"
#include "tenon/base/file.h"
#include "tenon/base/log.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace tenon::broker {
namespace {

constexpr std::string_view kJournalFormat = "tenon-journal/1 ";
/// Releases 1.3.0 to 1.5.0 have given the same format this name if a topic had compressed batches.
constexpr std::string_view kJournalFormatAlias =
    "tenon-journal/2 batch.compression needs Tenon 1.3 ";
constexpr std::size_t kJournalPrefixBytes = 9;
constexpr std::uint64_t kRewritePauseMinNs = 1'000'000'000;
constexpr std::uint64_t kRewritePauseEntryNs = 250'000;

std::string journal_line(std::string_view record) {
  return fmt::format("{:08x} {}\n", crc32(as_bytes(record)), record);
}

std::string journal_header(std::uint32_t file_crc, std::string_view format = kJournalFormat) {
  return fmt::format("{}{:08x}", format, file_crc);
}

}  // namespace

TableFile::TableFile(std::filesystem::path path,
                     std::string member,
                     IfEmpty if_empty,
                     const Clock& clock)
    : path_(std::move(path)),
      journal_path_(path_.string() + ".journal"),
      member_(std::move(member)),
      if_empty_(if_empty),
      clock_(clock),
      saved_ns_(clock.mono_ns()) {}

Result<TableFile::Journal> TableFile::load(const Parse& parse) {
  const auto take = [&](std::string_view text) TENON_UNCHECKED -> Result<> {
    TENON_TRY(parse(text));
    const auto own = read_text_file(path_);
    origin_ = own.has_value() && own.value() == text ? TableOrigin::kFile : TableOrigin::kBackup;
    file_crc_ = crc32(as_bytes(text));
    if (text.find(member_) == std::string_view::npos) {
      log_warn("broker",
               "a file has no member {} and counts as empty; if it is the wrong file, stop the "
               "broker and restore the right one file={}",
               member_,
               path_.string());
    }
    return ok();
  };
  TENON_TRY(load_json_file(path_, take, if_empty_));
  return read_journal();
}

Result<TableFile::Journal> TableFile::read_journal() {
  Journal journal;
  auto read = read_whole_file(journal_path_);
  if (read.has_error()) {
    if (read.error().code == Errc::kNotFound) {
      return journal;
    }
    return std::move(read).error();
  }
  has_journal_ = true;
  replaced();
  bool continues_file = false;
  std::string_view rest = read.value();
  // What follows the last line end is a write that a crash cut short; it was not acknowledged.
  for (std::size_t number = 1; rest.find('\n') != std::string_view::npos; ++number) {
    const std::string_view line = rest.substr(0, rest.find('\n') + 1);
    rest.remove_prefix(line.size());
    std::string_view record = line.substr(0, line.size() - 1);
    record.remove_prefix(std::min(kJournalPrefixBytes, record.size()));
    if (journal_line(record) != line) {
      origin_ = TableOrigin::kBackup;
      log_warn("broker",
               "a damaged line of a journal is skipped; repeat the change that it held file={} "
               "line={} text=\"{}\"",
               journal_path_.string(),
               number,
               excerpt(record));
    } else if (number > 1) {
      journal.records.emplace_back(record);
    } else if (record.starts_with(kJournalFormat) || record.starts_with(kJournalFormatAlias)) {
      continues_file = file_crc_ && (record == journal_header(*file_crc_) ||
                                     record == journal_header(*file_crc_, kJournalFormatAlias));
    } else {
      return Error{Errc::kIncompatible,
                   fmt::format("{} has the unknown format '{}'; start and stop the version that "
                               "wrote it, which removes the journal",
                               journal_path_.string(),
                               excerpt(record))};
    }
  }
  journal.foreign = !continues_file;
  if (journal.foreign && !journal.records.empty()) {
    log_warn("broker",
             "a file was replaced after its journal was begun: the file wins, and only entries "
             "that it lacks are taken from the journal file={} records={}",
             path_.string(),
             journal.records.size());
  }
  return journal;
}

void TableFile::record(std::string_view change) {
  const std::string line = journal_line(change);
  changed();
  const std::scoped_lock lock(pending_mutex_);
  pending_ += line;
}

void TableFile::replaced() noexcept {
  changed();
  must_rewrite_.store(true);
}

std::string TableFile::take_pending() {
  const std::scoped_lock lock(pending_mutex_);
  return std::exchange(pending_, {});
}

Result<> TableFile::sync(std::size_t entries, const Text& text) {
  const std::scoped_lock lock(write_mutex_);
  std::string lines = take_pending();
  if (lines.empty() && !must_rewrite_.load()) {
    return ok();
  }
  if (must_rewrite_.load() || entries <= kSmallTable || !file_crc_) {
    return rewrite_locked(text);
  }
  const bool fresh = !std::exchange(has_journal_, true);
  if (fresh) {
    lines.insert(0, journal_line(journal_header(*file_crc_)));
  }
  auto written = fresh ? create_file(journal_path_, lines) : append_to_file(journal_path_, lines);
  if (written.has_error()) {
    must_rewrite_.store(true);
  }
  return written;
}

Result<> TableFile::rewrite_locked(const Text& text) {
  // Unless it gets to the end, also if it throws: the records that it drops are in no file.
  struct Attempt {
    std::atomic<bool>& must_rewrite;
    bool done = false;
    ~Attempt() {
      if (!done) {
        must_rewrite.store(true);
      }
    }
  } attempt{must_rewrite_};
  must_rewrite_.store(false);
  take_pending();
  const std::uint64_t changes = changes_.load(std::memory_order_acquire);
  const std::string content = text();
  TENON_TRY(save_json_file(path_, content));
  file_crc_ = crc32(as_bytes(content));
  if (has_journal_) {
    TENON_TRY(remove_file(journal_path_));
    has_journal_ = false;
  }
  saved_ = changes;
  saved_ns_ = clock_.mono_ns();
  origin_ = TableOrigin::kFile;
  attempt.done = true;
  return ok();
}

Result<> TableFile::save(const Text& text) {
  const std::scoped_lock lock(write_mutex_);
  if (changes_.load(std::memory_order_acquire) == saved_ && !must_rewrite_.load()) {
    return ok();
  }
  return rewrite_locked(text);
}

void TableFile::save_when_due(std::size_t entries, const Text& text) {
  {
    const std::scoped_lock lock(write_mutex_);
    const std::uint64_t pause_ns = std::max(kRewritePauseMinNs, kRewritePauseEntryNs * entries);
    if (clock_.mono_ns() - saved_ns_ < pause_ns) {
      return;
    }
  }
  if (auto saved = save(text); saved.has_error()) {
    log_error("broker", "configuration not written reason=\"{}\"", saved.error().detail);
  }
}

}  // namespace tenon::broker

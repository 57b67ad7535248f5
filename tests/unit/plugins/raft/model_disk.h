// The disk of a simulated node: side files and a commit log that know what has been synced.
#pragma once

#include "environment.h"

#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <stdexcept>
#include <string>

namespace tenon::raft::sim {

/// A promise of replication is broken.
struct Violation : std::runtime_error {
  using std::runtime_error::runtime_error;
};
void expect(bool condition, const char* otherwise);

/// The process ends here.
struct Death {};

class Dice {
 public:
  explicit Dice(std::uint64_t seed)
      : engine_(seed) {}
  std::uint64_t next() { return engine_(); }
  std::uint64_t below(std::uint64_t n) { return engine_() % n; }
  bool one_in(std::uint64_t n) { return below(n) == 0; }

 private:
  std::mt19937_64 engine_;
};

/// What all writes of one node pass through.
struct Hazards {
  std::uint64_t calls_to_live = 0;           ///< 0 = no death is planned
  std::uint64_t calls_to_live_in_reset = 0;  ///< counted from the next reset of the log
  bool full = false;
  std::uint64_t syncs = 0;     ///< calls that wait for the disk
  bool full_is_known = false;  ///< the storage reports it before a write fails

  void may_die();
  void need_space() const;
};

class ModelFiles final : public Files {
 public:
  struct File {
    std::string cached, durable;
    bool listed = true;  ///< durably, in the directory
    /// Bytes whose write has failed: they can be read, and no sync takes them to the disk.
    std::set<std::size_t> failed{};
  };

  explicit ModelFiles(Hazards& hazards)
      : hazards_(hazards) {}
  /// Any subset of the unsynced pages survives, and either size.
  void cut_power(Dice& dice);
  /// A bit of one file flips, or the file is cut short or lost.
  void damage(Dice& dice);

  std::vector<std::string> list() override;
  void create(const std::string& name, std::string_view content) override;
  void begin(const std::string& name, std::string_view content) override;
  void remove(const std::string& name) override;
  std::string read(const std::string& name, std::uint64_t offset, std::size_t bytes) override;
  void write(const std::string& name, std::uint64_t offset, std::string_view bytes) override;
  void truncate(const std::string& name, std::uint64_t size) override;
  void sync(const std::string& name) override;
  void evict(const std::string& name, std::uint64_t offset, std::size_t bytes) override;

  std::map<std::string, File> files;

 private:
  Hazards& hazards_;
};

/// A record is length 4, magic 4, id 8, queue offset 8 and a body. As in the real storage, recovery
/// checks the body and not the fields before it.
class ModelLog final : public Log {
 public:
  static constexpr std::uint64_t kSegmentBytes = 1024;

  explicit ModelLog(Hazards& hazards)
      : hazards_(hazards) {}
  std::uint64_t end() const { return min + bytes.size(); }
  /// Returns the record.
  std::string append_record(std::uint64_t id, std::uint64_t queue_offset, std::uint32_t body_bytes);
  /// Of the first record from this offset on.
  std::uint64_t queue_offset_at(std::uint64_t offset) const;
  void expire_a_segment();
  void cut_power(Dice& dice);
  /// A bit flips from this offset on, or the storage's recovery cuts the log anywhere.
  void damage(Dice& dice, std::uint64_t from);

  Bounds bounds() override { return {min, end(), !(hazards_.full && hazards_.full_is_known)}; }
  std::uint64_t segment_bytes() override { return kSegmentBytes; }
  bool short_of_space() override { return crowded; }
  bool read(std::uint64_t start,
            std::uint32_t length,
            const std::function<void(std::string_view)>& visit) override;
  void append(std::uint64_t start, std::string_view data, std::uint32_t zeros) override;
  void request_flush(std::uint64_t) override {}
  void flush(std::uint64_t upto) override;
  void truncate(std::uint64_t to) override;
  void reset(std::uint64_t start) override;
  void set_floor(std::uint64_t offset) override { floor = offset; }
  void set_visible_limit(std::uint64_t) override {}

  std::string bytes;  ///< from min on
  std::uint64_t min = 0, durable = 0, floor = UINT64_MAX;
  std::uint64_t first_queue_offset = 0;
  std::uint64_t ever_visible = 0;
  bool crowded = false;
  bool may_shrink = false;  ///< below what was visible, after damage or an interrupted reset
  std::uint64_t resets = 0, cuts = 0;

 private:
  Hazards& hazards_;
};

/// Calls visit(queue offset) for each record; returns how many bytes are valid records and fillers.
std::size_t walk_records(std::string_view bytes, const std::function<void(std::uint64_t)>& visit);

}  // namespace tenon::raft::sim

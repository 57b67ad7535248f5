#pragma once

#include "environment.h"
#include "kept_segments.h"

#include "tenon/abi/storage.h"

#include <optional>

namespace tenon::raft {

/// The commit log of a storage plug-in.
class StorageLog final : public Log {
 public:
  /// Throws if the storage lacks what replication needs.
  StorageLog(const tenon_storage* table, void* self, const std::filesystem::path& store_root);

  /// Of whole records. Thread: any.
  std::uint64_t frame_end() const { return raw_bounds().frame_end; }

  Bounds bounds() override;
  std::uint64_t segment_bytes() override { return segment_bytes_; }
  bool short_of_space() override;
  bool read(std::uint64_t start,
            std::uint32_t length,
            const std::function<void(std::string_view)>& visit) override;
  void append(std::uint64_t start, std::string_view bytes, std::uint32_t zeros) override;
  void request_flush(std::uint64_t end) override { api_.request_flush(self_, end); }
  void flush(std::uint64_t end) override;
  void truncate(std::uint64_t end) override;
  void reset(std::uint64_t start) override;
  void set_floor(std::uint64_t offset) override { api_.set_floor(self_, offset); }
  void set_visible_limit(std::uint64_t offset) override { api_.set_visible_limit(self_, offset); }
  void note_written_by_group(std::uint64_t offset) override;
  void await_written_by_group() override;
  void report_damage(std::uint64_t start, std::uint32_t length, std::uint32_t crc) override;
  bool has_damage() override;
  std::optional<std::uint64_t> first_unkept(std::uint64_t below) override {
    return kept_.first_missing(below);
  }
  bool keep_segment(std::uint64_t start) override { return kept_.keep(start); }
  const KeptSegments& kept() const { return kept_; }

 private:
  tenon_log_bounds raw_bounds() const;
  void set_written_by_group(std::uint64_t offset);

  tenon_storage api_{};
  void* self_;
  std::uint64_t segment_bytes_ = 0;
  std::optional<std::uint64_t> written_by_group_{};
  KeptSegments kept_;
};

}  // namespace tenon::raft

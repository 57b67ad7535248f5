// A follower discards its log when the leader's does not continue it. A doubtful leader may lack
// segments that have not expired, so the follower first copies those to diverged/kept/ in its store.
// `tenon store resend` reads the copies.
#pragma once

#include "environment.h"

#include "tenon/plugin/findings.hpp"

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <mutex>
#include <optional>
#include <string>

namespace tenon::raft {

/// Thread: any.
class KeptSegments {
 public:
  KeptSegments(Log& log, const std::filesystem::path& store_root)
      : log_(log),
        directory_(std::filesystem::absolute(store_root / "diverged" / "kept")) {}

  std::optional<std::uint64_t> first_missing(std::uint64_t below) const;
  bool keep(std::uint64_t start);
  void list_findings(const plugin::FindingSink& out) const;

 private:
  std::uint64_t end_of(std::uint64_t start) const;
  std::filesystem::path path_of(std::uint64_t start) const;

  Log& log_;
  const std::filesystem::path directory_;
  mutable std::mutex mutex_;
  std::string failure_{};
  std::chrono::steady_clock::time_point failed_at_{};
};

}  // namespace tenon::raft

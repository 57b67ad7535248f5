// A master's rounds: upload, expire, merge, publish a catalog, delete what is retired.
#pragma once

#include "output.h"
#include "topics.h"

#include <map>
#include <optional>

namespace tenon::archive {

/// Lasts for one time as master. Thread: one, which may wait for the bucket.
class Writer {
 public:
  /// @param known  its catalog is the last marker's
  Writer(const Context& context, Markers& markers, Topics& topics, const ArchiveState& known);

  /// For a master whose log has lost its markers: appends one for the newest catalog in the bucket
  /// that does not lead past the log. @return false if there is none
  static Result<bool> recover_marker(const Context& context, Markers& markers, std::uint64_t lead);

  std::uint64_t lead() const { return lead_; }
  /// Does what is due. After an error, the next call goes on.
  Result<> step();
  bool has_more() const { return more_; }
  /// What fails without stopping the rounds.
  const std::string& problem() const { return problem_; }

 private:
  bool is_round_due() const;
  Result<> upload();
  void update_entry(const Topic& topic, std::uint64_t log_min);
  Result<> merge();
  Tables tables() const;
  Result<> publish();
  Result<> delete_retired();

  const Context& context_;
  Markers& markers_;
  Topics& topics_;
  const std::uint64_t lead_;
  Output output_;

  Catalog draft_{};  ///< `self` is the last that was published
  bool changed_ = false;
  std::optional<Catalog> base_{};
  std::uint64_t bytes_since_base_ = 0;

  bool more_ = true;
  std::int64_t round_ms_ = 0;
  std::uint64_t round_segment_ = 0;
  std::string problem_{};
  std::map<std::string, std::int64_t> retired_ms_{};  ///< since when a safe catalog has each
};

}  // namespace tenon::archive

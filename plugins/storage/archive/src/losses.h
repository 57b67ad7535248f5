// What readers do about a part of an object that is missing or damaged.
#pragma once

#include "cache.h"
#include "markers.h"

#include <mutex>
#include <set>

namespace tenon::archive {

inline bool is_loss(const Error& error) {
  return error.code == Errc::kNotFound || error.code == Errc::kCorrupt;
}

/// Thread: any that may wait for the bucket.
class Losses {
 public:
  Losses(const Context& context, const Markers& markers)
      : context_(context),
        markers_(markers) {}

  /// Runs the load of a part. With skip_damaged, one that is lost for good comes back as `lost`.
  /// @param messages  that readers miss without it
  Result<Loaded> load(const Object& object,
                      const Part& part,
                      std::uint64_t messages,
                      const Cache::Load& load);

 private:
  Result<> check_that_it_counts(const Object& object) const;

  const Context& context_;
  const Markers& markers_;
  std::mutex mutex_;
  std::set<std::pair<std::string, std::uint64_t>> reported_{};
};

}  // namespace tenon::archive

// Blocks that readers have not finished and the cache has no room for. They wait on the local disk
// and come back in slices, so that readers of many queues do not download them again and again.
#pragma once

#include "context.h"

#include "tenon/archive/object.h"
#include "tenon/base/locks.h"

#include <functional>
#include <memory>
#include <optional>
#include <unordered_map>

namespace tenon::archive {

/// Its file has no name, and goes when it is empty. Thread: any; keep(), tidy() and a slice's read()
/// block.
class Spill {
 public:
  struct Slice {
    std::string key{};
    std::function<Result<Block>()> read{};
  };

  explicit Spill(const Context& context)
      : context_(context) {}

  /// Does nothing if the disk is short of room.
  void keep(const std::string& key, const Block& block);
  /// The first slice of a block that ends above an offset.
  std::optional<Slice> find(const std::string& key, std::int64_t from);
  bool has(const std::string& key) const;
  void erase(const std::string& key);
  /// Forgets what nobody has read for minutes.
  void tidy();

 private:
  struct File;
  struct Place {
    std::int64_t end = 0;  ///< the offset behind its last record
    Part part{};           ///< not compressed
  };
  struct Kept {
    std::uint64_t slot = 0;
    std::int64_t used_ms = 0;
    std::vector<Place> slices{};
  };

  bool has_room(std::uint64_t slots) const;
  Result<> write(const std::string& key, const Block& block) TENON_REQUIRES(write_mutex_);

  const Context& context_;

  Mutex write_mutex_;  ///< held during calls of the disk, so readers never take it
  std::uint64_t slots_ TENON_GUARDED_BY(write_mutex_) = 0;  ///< of kBlockBytes each, in the file
  std::int64_t next_warning_ms_ TENON_GUARDED_BY(write_mutex_) = 0;

  mutable Mutex mutex_;
  std::shared_ptr<const File> file_ TENON_GUARDED_BY(mutex_){};  ///< changed under both locks
  std::vector<std::uint64_t> free_slots_ TENON_GUARDED_BY(mutex_){};
  std::unordered_map<std::string, Kept> kept_ TENON_GUARDED_BY(mutex_){};
};

}  // namespace tenon::archive

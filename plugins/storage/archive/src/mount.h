// A directory as a running broker uses it. Its file system may hang, fill up, or be the store's.
#pragma once

#include "tenon/archive/bucket.h"

#include <filesystem>
#include <memory>

namespace tenon::archive {

/// A system call on a hard NFS mount cannot be interrupted, so each call runs on a thread of its own,
/// which cancel() leaves behind. Objects leave room for the catalog that lets others be deleted.
class Mount final : public Bucket {
 public:
  Mount(std::unique_ptr<Bucket> directory,
        std::filesystem::path location,
        std::filesystem::path store_root);

  Result<> put(const std::string& name, std::string_view content) override;
  Result<std::string> get(const std::string& name, std::uint64_t at, std::uint64_t bytes) override;
  Result<std::vector<ListedObject>> list(const std::string& prefix) override;
  Result<> remove(const std::string& name) override;
  void cancel() noexcept override;

  /// Describes the oldest call that should have returned long ago; empty if there is none.
  std::string hanging_call() const;
  /// As of the last put or listing.
  bool is_on_store_disk() const;

 private:
  struct Shared;
  template <class Work>
  auto call(std::string what, std::uint64_t bytes, Work work);

  const std::shared_ptr<Shared> shared_;
};

}  // namespace tenon::archive

// Accounts on disk: one file, or as RocketMQ allows, further ones in a directory.
#pragma once

#include "accounts.h"

#include "tenon/base/result.h"

#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace tenon::acl {

struct Snapshot {
  std::string text{};  ///< the one file, or several printed as one
  Accounts accounts{};
};
using SnapshotPtr = std::shared_ptr<const Snapshot>;

/// Each error names its file. Thread: one at a time, that may wait for the disk.
class AccountStore {
 public:
  using Stamp = std::vector<std::int64_t>;  ///< tells versions of the files apart

  /// @param directory  empty: none
  AccountStore(std::filesystem::path file, std::filesystem::path directory)
      : file_(std::move(file)),
        directory_(std::move(directory)) {}

  const std::filesystem::path& file() const noexcept { return file_; }  ///< Thread: any
  bool exists() const;
  bool has_several_files() const noexcept { return parts_.size() > 1; }
  Stamp stamp() const;
  /// @param earlier  is returned if it has this text, and else spares parsing what it shares
  Result<SnapshotPtr> parse(std::string text, const SnapshotPtr& earlier) const;
  /// @return kLimit if the text could not be read again
  Result<SnapshotPtr> print(Accounts accounts) const;
  /// @return null if the files are as they were last read or written
  Result<SnapshotPtr> read();
  /// Durably, and all or nothing for each file. An account stays in its file, and a new one goes to
  /// the first.
  Result<> write(const SnapshotPtr& all);

 private:
  struct Part {
    std::filesystem::path path{};
    SnapshotPtr content{};
  };

  Result<std::vector<std::filesystem::path>> paths() const;
  static Result<SnapshotPtr> merge(const std::vector<Part>& parts);
  Accounts share_of(const Part& part, const Accounts& all) const;

  const std::filesystem::path file_;
  const std::filesystem::path directory_;
  std::vector<Part> parts_{};  ///< without the files that hold nothing
};

}  // namespace tenon::acl

#pragma once

#include "environment.h"

#include <filesystem>
#include <map>
#include <memory>
#include <mutex>
#include <string>

namespace tenon::raft {

/// The side files in a real directory, which is created if need be.
class Directory final : public Files {
 public:
  explicit Directory(std::filesystem::path path);

  std::vector<std::string> list() override;
  void create(const std::string& name, std::string_view content) override;
  void begin(const std::string& name, std::string_view content) override;
  void remove(const std::string& name) override;
  std::string read(const std::string& name, std::uint64_t offset, std::size_t bytes) override;
  void write(const std::string& name, std::uint64_t offset, std::string_view bytes) override;
  void truncate(const std::string& name, std::uint64_t size) override;
  void sync(const std::string& name) override;
  void evict(const std::string& name, std::uint64_t offset, std::size_t bytes) override;

 private:
  class File;

  /// Null if the file does not exist and need not.
  std::shared_ptr<File> open(const std::string& name, bool must_exist);
  void forget(const std::string& name);

  std::filesystem::path path_;
  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<File>> open_;
};

}  // namespace tenon::raft

#include "tenon/archive/bucket.h"

#include "s3_bucket.h"
#include "shared_file.h"

#include "tenon/base/file.h"

#include <cerrno>
#include <filesystem>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::archive {
namespace {

Result<std::string> read_range(int fd, const std::string& path, off_t at, std::size_t bytes) {
  struct stat file{};
  if (::fstat(fd, &file) != 0) {
    return os_error("stat " + path, errno);
  }
  if (at < 0 || at > file.st_size || bytes > static_cast<std::size_t>(file.st_size - at)) {
    return Error{Errc::kCorrupt, path + " is too short"};
  }
  std::string content(bytes, '\0');
  for (std::size_t done = 0; done < bytes;) {
    const ssize_t got = ::pread(fd, &content[done], bytes - done, at + static_cast<off_t>(done));
    if (got > 0) {
      done += static_cast<std::size_t>(got);
    } else if (got == 0 || errno != EINTR) {
      return os_error("read " + path, got == 0 ? EIO : errno);
    }
  }
  return content;
}

class DirectoryBucket final : public Bucket {
 public:
  explicit DirectoryBucket(std::filesystem::path root)
      : root_(std::move(root)) {}

  Result<> put(const std::string& name, std::string_view content) override {
    return put_shared_file(root_, name, content);
  }

  Result<std::string> get(const std::string& name, std::uint64_t at, std::uint64_t bytes) override {
    const std::string path = root_ / name;
    const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
      const int cause = errno;
      return os_error("open " + path, cause, cause == ENOENT ? Errc::kNotFound : Errc::kIo);
    }
    auto content = read_range(fd, path, static_cast<off_t>(at), bytes);
    ::close(fd);
    return content;
  }

  Result<std::vector<ListedObject>> list(const std::string& prefix) override {
    std::vector<ListedObject> found;
    std::error_code error;
    std::filesystem::recursive_directory_iterator it(root_ / prefix, error);
    if (error == std::errc::no_such_file_or_directory) {
      return found;
    }
    for (; !error && it != end(it); it.increment(error)) {
      struct stat file{};
      if (::stat(it->path().c_str(), &file) == 0 && S_ISREG(file.st_mode)) {
        found.push_back({it->path().lexically_relative(root_),
                         static_cast<std::uint64_t>(file.st_size),
                         file.st_mtim.tv_sec * 1000 + file.st_mtim.tv_nsec / 1'000'000});
      }
    }
    if (error) {
      return os_error("list " + (root_ / prefix).string(), error.value());
    }
    return found;
  }

  Result<> remove(const std::string& name) override { return remove_file(root_ / name); }

 private:
  const std::filesystem::path root_;
};

}  // namespace

Result<std::unique_ptr<Bucket>> open_bucket(const BucketOptions& options) {
  if (options.location.starts_with("s3://")) {
#ifdef TENON_S3
    return open_s3_bucket(options);
#else
    return Error{Errc::kUnsupported,
                 "this build has no S3 back end; use a release, or configure with -DTENON_S3=ON"};
#endif
  }
  if (options.location.empty() || options.location.find("://") != std::string::npos) {
    return Error{Errc::kInvalid, "the location is neither a directory nor s3://bucket/prefix"};
  }
  return std::unique_ptr<Bucket>(std::make_unique<DirectoryBucket>(options.location));
}

}  // namespace tenon::archive

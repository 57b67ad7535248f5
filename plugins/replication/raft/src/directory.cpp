#include "directory.h"

#include "codec.h"

#include "tenon/base/file.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <system_error>
#include <utility>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace tenon::raft {

namespace {

constexpr std::size_t kMaxOpenFiles = 32;

[[noreturn]] void throw_os_error(const char* action,
                                 const std::filesystem::path& path,
                                 bool may_be_full = true) {
  const int error = errno;
  const bool full = may_be_full && (error == ENOSPC || error == EDQUOT);
  throw Failure(
      full ? TENON_FULL : TENON_IO,
      fmt::format("{} {}: {}", action, path.string(), std::generic_category().message(error)),
      error);
}

}  // namespace

class Directory::File {
 public:
  File(std::filesystem::path path, int flags)
      : path_(std::move(path)),
        fd_(::open(path_.c_str(), flags | O_CLOEXEC, 0644)) {
    if (fd_ < 0) {
      throw_os_error("open", path_);
    }
  }
  File(const File&) = delete;
  File& operator=(const File&) = delete;
  ~File() { ::close(fd_); }

  std::string read(std::uint64_t offset, std::size_t bytes) const {
    struct stat about{};
    if (bytes > 4096 && ::fstat(fd_, &about) == 0) {
      bytes = std::min(bytes, static_cast<std::size_t>(about.st_size));
    }
    std::string out(bytes, '\0');
    std::size_t done = 0;
    while (done < bytes) {
      const ssize_t n =
          ::pread(fd_, out.data() + done, bytes - done, static_cast<off_t>(offset + done));
      if (n == 0) {
        break;
      }
      done += transferred(n, "read");
    }
    out.resize(done);
    return out;
  }

  void write(std::uint64_t offset, std::string_view bytes) {
    for (std::size_t done = 0; done < bytes.size();) {
      done += transferred(
          ::pwrite(
              fd_, bytes.data() + done, bytes.size() - done, static_cast<off_t>(offset + done)),
          "write");
    }
    dirty = true;
  }

  void truncate(std::uint64_t size) const {
    if (::ftruncate(fd_, static_cast<off_t>(size)) != 0) {
      throw_os_error("truncate", path_, false);
    }
  }

  /// A failure is never "full": what the page cache holds afterwards is unknown.
  void sync(int (*call)(int) = ::fdatasync) {
    dirty = false;
    if (call(fd_) != 0) {
      throw_os_error("sync", path_, false);
    }
  }

  void evict(std::uint64_t offset, std::size_t bytes) {
    sync();
    ::posix_fadvise(
        fd_, static_cast<off_t>(offset), static_cast<off_t>(bytes), POSIX_FADV_DONTNEED);
  }

  static void sync_directory(const std::filesystem::path& path) {
    File(path, O_RDONLY | O_DIRECTORY).sync(::fsync);
  }

  std::atomic<bool> dirty = false;  ///< stays open, so that the sync sees errors of the write-back

 private:
  std::size_t transferred(ssize_t n, const char* action) const {
    if (n < 0 && errno != EINTR) {
      throw_os_error(action, path_);
    }
    return n < 0 ? 0 : static_cast<std::size_t>(n);
  }

  std::filesystem::path path_;
  int fd_;
};

Directory::Directory(std::filesystem::path path)
    : path_(std::move(path)) {
  std::filesystem::create_directories(path_);
  std::error_code not_ours;  // the changes of the tables include accounts with their secrets
  std::filesystem::permissions(path_, std::filesystem::perms::owner_all, not_ours);
  for (const auto& directory : {path_, path_ / "..", path_ / "../.."}) {
    File::sync_directory(directory);
  }
}

std::vector<std::string> Directory::list() {
  std::vector<std::string> names;
  for (const auto& entry : std::filesystem::directory_iterator(path_)) {
    names.push_back(entry.path().filename().string());
  }
  return names;
}

void Directory::create(const std::string& name, std::string_view content) {
  const Result<> written = replace_file(path_ / name, content);
  forget(name);
  if (!written) {
    const Error& error = written.error();
    throw Failure(error.code == Errc::kFull ? TENON_FULL : TENON_IO, error.detail, error.os_errno);
  }
}

void Directory::begin(const std::string& name, std::string_view content) {
  auto file = std::make_shared<File>(path_ / name, O_RDWR | O_CREAT | O_TRUNC);
  file->write(0, content);
  const std::scoped_lock lock(mutex_);
  open_[name] = std::move(file);
}

void Directory::remove(const std::string& name) {
  if (::unlink((path_ / name).c_str()) == 0) {
    File::sync_directory(path_);
  } else if (errno != ENOENT) {
    throw_os_error("remove", path_ / name, false);
  }
  forget(name);
}

std::string Directory::read(const std::string& name, std::uint64_t offset, std::size_t bytes) {
  const auto file = open(name, false);
  return file ? file->read(offset, bytes) : std::string();
}

void Directory::write(const std::string& name, std::uint64_t offset, std::string_view bytes) {
  open(name, true)->write(offset, bytes);
}

void Directory::truncate(const std::string& name, std::uint64_t size) {
  open(name, true)->truncate(size);
}

void Directory::sync(const std::string& name) {
  if (name == kDirectory) {
    File::sync_directory(path_);
  } else {
    open(name, true)->sync();
  }
}

void Directory::evict(const std::string& name, std::uint64_t offset, std::size_t bytes) {
  open(name, true)->evict(offset, bytes);
}

std::shared_ptr<Directory::File> Directory::open(const std::string& name, bool must_exist) {
  const std::scoped_lock lock(mutex_);
  if (const auto found = open_.find(name); found != open_.end()) {
    return found->second;
  }
  if (open_.size() >= kMaxOpenFiles) {
    std::erase_if(open_, [](const auto& entry) { return !entry.second->dirty; });
  }
  try {
    return open_.emplace(name, std::make_shared<File>(path_ / name, O_RDWR)).first->second;
  } catch (const Failure& failure) {
    if (must_exist || failure.os_errno() != ENOENT) {
      throw;
    }
    return nullptr;
  }
}

void Directory::forget(const std::string& name) {
  const std::scoped_lock lock(mutex_);
  open_.erase(name);
}

}  // namespace tenon::raft

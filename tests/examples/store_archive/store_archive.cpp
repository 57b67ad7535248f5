// A storage wrapper that copies each full segment of the commit log to a directory, and lets none
// expire before it is there. `tenon store dump messages --scan --commitlog-folder` reads the copies.
#include <algorithm>
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <memory>
#include <mutex>
#include <string>
#include <system_error>
#include <tenon/plugin.hpp>

#include <dirent.h>
#include <unistd.h>

namespace plugin = tenon::plugin;

class Archive {
 public:
  static constexpr plugin::About kAbout{.id = "org.example.store-archive",
                                        .version = "1.0.0",
                                        .doc = "copies segments before they expire"};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("directory",
                  TENON_TYPE_STRING,
                  "",
                  "where the copies go",
                  TENON_KEY_REQUIRED | TENON_KEY_PER_NODE)};
  using Interfaces = plugin::Offers<plugin::StorageWrapper>;

  explicit Archive(plugin::Host& host)
      : host_(host),
        directory_(host.config().require<std::string>("directory")) {}

  tenon_status bind(const tenon_storage* inner, void* inner_self, tenon_error* err) {
    tenon_adopt(&inner_, sizeof inner_, inner);
    self_ = inner_self;
    if (inner_.set_floor == nullptr || inner_.describe == nullptr) {
      return plugin::fail(err, TENON_UNSUPPORTED, "the storage cannot hold segments back");
    }
    std::filesystem::create_directories(directory_);
    return inner_.set_floor(self_, 0);
  }

  // Raft sets a floor too, and the lower one counts.
  tenon_status set_floor(std::uint64_t phys) {
    const std::scoped_lock lock(mutex_);
    their_floor_ = phys;
    return inner_.set_floor(self_, std::min(their_floor_, archived_));
  }

  tenon_status retention(const tenon_retention* policy,
                         tenon_retention_result* result,
                         tenon_error* err) {
    const std::uint64_t archived = copy_full_segments(policy->max_files);
    {
      const std::scoped_lock lock(mutex_);
      archived_ = archived;
      inner_.set_floor(self_, std::min(their_floor_, archived_));
    }
    return inner_.retention(self_, policy, result, err);
  }

 private:
  /// @return where the first segment begins that has no copy
  std::uint64_t copy_full_segments(std::uint32_t most) {
    tenon_storage_info info{};
    tenon_log_bounds log{};
    info.size = sizeof info;
    log.size = sizeof log;
    inner_.describe(self_, &info);
    inner_.log_bounds(self_, &log);
    std::uint64_t base = log.min_phys;
    try {
      // What is dispatched is committed, where the replication commits.
      for (; info.segment_bytes > 0 && base + info.segment_bytes <= log.dispatched && most > 0;
           base += info.segment_bytes) {
        const std::string digits = std::to_string(base);
        const auto path = directory_ / (std::string(20 - digits.size(), '0') + digits);
        if (!std::filesystem::exists(path)) {
          copy(base, base + info.segment_bytes, path);
          --most;
        }
      }
      failing_ = false;
    } catch (const std::exception& e) {
      if (!failing_.exchange(true)) {
        host_.error("a segment cannot be archived, so none expires", {{"reason", e.what()}});
      }
    }
    return base;
  }

  void copy(std::uint64_t from, std::uint64_t to, const std::filesystem::path& path) const {
    const std::string draft = (directory_ / ".draft").string();
    const auto check = [&](bool done) {
      if (!done) {
        throw std::system_error(errno, std::generic_category(), draft);
      }
    };
    const std::unique_ptr<std::FILE, int (*)(std::FILE*)> file(std::fopen(draft.c_str(), "we"),
                                                               std::fclose);
    check(file != nullptr);
    for (tenon_view view{}; from < to; from += view.len) {
      tenon_hold hold{};
      plugin::ErrorText err;
      err.check(
          inner_.read_log(self_, from, 1u << 20, TENON_READ_VERIFIED, &view, &hold, err.raw()));
      const bool written = std::fwrite(view.ptr, 1, view.len, file.get()) == view.len;
      if (hold.release != nullptr) {
        hold.release(hold.owner, hold.id);
      }
      check(written);
    }
    check(std::fflush(file.get()) == 0 && ::fsync(::fileno(file.get())) == 0);
    std::filesystem::rename(draft, path);
    const std::unique_ptr<DIR, int (*)(DIR*)> names(::opendir(directory_.c_str()), ::closedir);
    check(names != nullptr && ::fsync(::dirfd(names.get())) == 0);
  }

  plugin::Host& host_;
  const std::filesystem::path directory_;
  tenon_storage inner_{};
  void* self_ = nullptr;
  std::atomic<bool> failing_{false};
  std::mutex mutex_;
  std::uint64_t their_floor_ = TENON_NO_LIMIT;
  std::uint64_t archived_ = 0;
};

TENON_PLUGINS(Archive);

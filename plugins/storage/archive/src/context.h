// What all parts of the plug-in work with: its options, the bucket, the broker and the local log.
#pragma once

#include "tenon/archive/bucket.h"
#include "tenon/feature/broker.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <exception>
#include <string>

namespace tenon::archive {

inline constexpr std::int64_t kHourMs = 3'600'000;
inline constexpr std::int64_t kDayMs = 24 * kHourMs;

struct Options {
  BucketOptions bucket{};
  bool default_location = false;
  std::int64_t upload_every_ms = 600'000;
  std::int64_t merge_every_ms = kDayMs;
  std::int64_t keep_tombstones_ms = kDayMs;
  std::int64_t delete_after_ms = kHourMs;
  std::uint64_t cache_bytes = 64U << 20;
  std::uint64_t object_bytes = 32U << 20;
  bool skip_damaged = false;
};

/// The storage below the wrapper.
class LocalLog : public record::LogReader {
 public:
  void bind(const tenon_storage* inner, void* inner_self) {
    tenon_adopt(&api, sizeof api, inner);
    self = inner_self;
    refresh_description();
  }
  /// An existing store knows the size of its segments once it is recovered.
  void refresh_description() { read_from(api, self); }
  using LogReader::call;
  std::uint64_t segment_of(std::uint64_t phys) const {
    return info().segment_bytes == 0 ? 0 : phys / info().segment_bytes;
  }

  tenon_storage api{};
  void* self = nullptr;
};

/// Releases at the end of its scope.
struct ScopedHold : tenon_hold {
  ScopedHold()
      : tenon_hold{} {}
  ScopedHold(const ScopedHold&) = delete;
  ScopedHold& operator=(const ScopedHold&) = delete;
  ~ScopedHold() {
    if (release != nullptr) {
      release(owner, id);
    }
  }
};

inline std::string_view text_of(const tenon_view& view) {
  return {reinterpret_cast<const char*>(view.ptr), view.ptr == nullptr ? 0 : view.len};
}

/// For the plug-in's own threads, which an exception would end with the process.
template <class Work>
auto without_exceptions(const Work& work) -> decltype(work()) {
  try {
    return work();
  } catch (const std::exception& e) {
    return Error{Errc::kInternal, e.what()};
  }
}

struct Counters {
  /// A lone broker's disk is short of room, and the archive is on it.
  std::atomic<bool> crowds_store{false};
  /// A restored broker group has taken the archive over from this master.
  std::atomic<bool> taken_over{false};
  /// A former master has merged and deleted objects that this master's catalog names.
  std::atomic<bool> left_behind{false};
  std::atomic<std::uint64_t> replaced_catalogs{0};
  std::atomic<std::uint64_t> uploads{0};
  std::atomic<std::uint64_t> uploaded_bytes{0};
  std::atomic<std::uint64_t> loads{0};
  std::atomic<std::uint64_t> failed_reads{0};
  std::atomic<std::uint64_t> skipped_messages{0};
  std::atomic<std::uint64_t> flushes_asked{0};
  /// What flushes_asked was when a round began whose catalog is published.
  std::atomic<std::uint64_t> flushes_done{0};
};

class Mount;

struct Context {
  const plugin::Host& host;
  const Options& options;
  Bucket& bucket;
  const LocalLog& local;
  feature::Broker& broker;
  Counters& counters;
  const Mount* mount = nullptr;  ///< the bucket, if it is a directory

  /// How long a retired object stays. The time is for replicas and backups, and sends come first.
  std::int64_t delete_after_ms() const {
    return std::min(options.delete_after_ms, counters.crowds_store ? 1000 : INT64_MAX);
  }
  std::int64_t broker_retention_ms() const {
    return broker.number("retention.file_reserved_hours") * kHourMs;
  }
  std::int64_t steady_ms() const { return static_cast<std::int64_t>(host.mono_ns() / 1'000'000); }
  /// Calls use(name, json) for each topic or consumer group. @param table  TENON_CONFIG_...
  template <class Use>
  void for_each_config(std::uint32_t table, Use use) const {
    tenon_sink sink{};
    sink.size = sizeof sink;
    sink.ctx = &use;
    sink.put = [](void* ctx, const tenon_kv* pairs, std::size_t n) noexcept {
      for (const auto& [name, json] : std::span(pairs, n)) {
        (*static_cast<Use*>(ctx))(plugin::text(name), plugin::text(json));
      }
    };
    broker.api().config(broker.api().ctx, table, {}, &sink);
  }
};

}  // namespace tenon::archive

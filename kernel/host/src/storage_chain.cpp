#include "tenon/host/storage_chain.h"

#include "tenon/host/call.h"
#include "tenon/host/thread_tag.h"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdio>
#include <cstdlib>
#include <new>
#include <optional>
#include <thread>
#include <type_traits>

namespace tenon::host {
namespace {

std::atomic<std::size_t> workers_in_storage{0};

/// One call of a reading function, which is repeated while its caller waits for loads.
class WaitingRead {
 public:
  WaitingRead(ReadScope::Parks reader, bool essential) noexcept
      : reader_(reader),
        essential_(essential) {
    if (on_worker_) {
      ++workers_in_storage;
    }
  }
  ~WaitingRead() {
    if (on_worker_) {
      --workers_in_storage;
    }
  }
  WaitingRead(const WaitingRead&) = delete;
  WaitingRead& operator=(const WaitingRead&) = delete;

  /// An argument as the storage gets it: its reason is wanted whether or not the caller asks.
  template <class T>
  T pass(T argument) noexcept {
    if constexpr (std::is_same_v<T, tenon_error*>) {
      callers_ = argument;
      return &error_;
    } else {
      return argument;
    }
  }

  /// @return what the caller is told; nothing: read again
  std::optional<tenon_status> failed(tenon_status status) noexcept try {
    ReadScope* const scope = ReadScope::current();
    const LoadPtr load = status == TENON_NOT_READY ? Loads::take_named() : nullptr;
    if (load == nullptr) {
      return report(status, scope);
    }
    if (scope != nullptr && scope->parks >= reader_) {
      scope->load = scope->essential ? scope->load : load;
      scope->essential = scope->essential || essential_;
      return reader_ == ReadScope::Parks::kEverybody ? TENON_IO : TENON_NOT_READY;
    }
    if (!deadline_) {
      const bool hurries = (thread_tags() & (TENON_AT_IO | TENON_AT_APPEND)) != 0;
      deadline_ = std::chrono::steady_clock::now() + Loads::kPatience * (hurries ? 0 : 1);
    }
    const std::string failure = Loads::wait(*load, *deadline_);
    if (failure.empty()) {
      return std::nullopt;
    }
    if (scope != nullptr) {
      scope->failure = failure;
    }
    return tenon_fail_str(callers_, TENON_IO, abi_str(failure));
  } catch (const std::bad_alloc&) {
    return TENON_NOMEM;
  }

 private:
  tenon_status report(tenon_status status, ReadScope* scope) {
    if (status == TENON_NOT_READY && reader_ != ReadScope::Parks::kKernel) {
      status = TENON_IO;
    }
    // The others say that there is no such message.
    const bool trouble = status <= TENON_LIMIT && status != TENON_STALE && status != TENON_CORRUPT;
    const std::string_view reason(text_.data());
    if (trouble && scope != nullptr && scope->failure.empty() && !reason.empty()) {
      scope->failure = read_failure(reason);
    }
    if (callers_ != nullptr) {
      callers_->os_errno = error_.os_errno;
      callers_->retry_ms = error_.retry_ms;
    }
    return tenon_fail_str(callers_, status, abi_str(reason));
  }

  const ReadScope::Parks reader_;
  const bool essential_;
  const bool on_worker_ = (thread_tags() & TENON_AT_WORKER) != 0;
  std::array<char, 512> text_{};
  tenon_error error_{sizeof error_, 0, 0, 0, text_.data(), text_.size() - 1, 0};
  tenon_error* callers_ = nullptr;
  std::optional<Loads::Time> deadline_{};
};

bool has_failed(tenon_status status) noexcept {
  return status == TENON_INTERNAL || status == TENON_NOMEM || status == TENON_IO;
}

/// Callers take a failed look-up for an empty queue or log, and would drop or expire its messages.
/// So the call is repeated, and a storage that keeps failing ends the process, as a crash would.
template <class LookUp>
tenon_status repeat_until_known(const char* function, const LookUp& look_up) noexcept {
  constexpr int kAttemptsMax = 500;
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    if (const tenon_status status = look_up(); !has_failed(status)) {
      return status;
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  // The log's writer thread would not get to this line before the exit.
  static_cast<void>(std::fprintf(
      stderr, "the storage has failed for 10 s in %s, so the broker ends\n", function));
  std::_Exit(EXIT_FAILURE);
}

/// The functions of `table` get a Link as `self`.
template <class Link>
void guard_look_ups(tenon_storage& table) noexcept {
  table.queue_bounds = [](void* self, tenon_queue queue, tenon_queue_bounds* out) noexcept {
    const auto& to = static_cast<const Link*>(self)->inner;
    return repeat_until_known("queue_bounds",
                              [&] { return to->queue_bounds(to.self, queue, out); });
  };
  table.log_bounds = [](void* self, tenon_log_bounds* out) noexcept {
    const auto& to = static_cast<const Link*>(self)->inner;
    return repeat_until_known("log_bounds", [&] { return to->log_bounds(to.self, out); });
  };
  table.open_queue = [](void* self,
                        tenon_str topic,
                        std::uint32_t id,
                        std::uint32_t flags,
                        tenon_queue* out,
                        tenon_error* err) noexcept {
    const auto& to = static_cast<const Link*>(self)->inner;
    const auto find = [&] { return to->open_queue(to.self, topic, id, 0, out, nullptr); };
    const tenon_status status = to->open_queue(to.self, topic, id, flags, out, err);
    return has_failed(status) && repeat_until_known("open_queue", find) >= 0
               ? tenon_status{TENON_OK}
               : status;
  };
}

}  // namespace

StorageChain::StorageChain(const Interface<tenon_storage>& storage) {
  links_.push_back({.outer = storage});
}

template <auto... kFunctions>
void StorageChain::join(Link& link) noexcept {
  static_assert(sizeof(tenon_storage) ==
                    offsetof(tenon_storage, recover) + sizeof...(kFunctions) * sizeof(void*),
                "every function of tenon_storage must be passed on");
  const auto pass_on = [&link]<auto kFunction>() {
    if (link.own.table.*kFunction != nullptr || link.inner.table.*kFunction != nullptr) {
      link.outer.table.*kFunction = [](void* self, auto... arguments) noexcept {
        const Link& at = *static_cast<const Link*>(self);
        const auto& to = at.own.table.*kFunction != nullptr ? at.own : at.inner;
        return (to.table.*kFunction)(to.self, arguments...);
      };
    }
  };
  (pass_on.template operator()<kFunctions>(), ...);
}

std::size_t StorageChain::reading_workers() noexcept {
  return workers_in_storage.load();
}

const Interface<tenon_storage>& StorageChain::for_reader(ReadScope::Parks reader) {
  Link& link = readers_.emplace_back(Link{.inner = outermost(), .reader = reader});
  const auto guard = [&link]<auto kFunction, bool kEssential>() {
    if (link.inner.table.*kFunction == nullptr) {
      return;
    }
    link.own.table.*kFunction = [](void* self, auto... arguments) noexcept -> tenon_status {
      const Link& at = *static_cast<const Link*>(self);
      for (WaitingRead read(at.reader, kEssential);;) {
        const tenon_status status =
            (at.inner.table.*kFunction)(at.inner.self, read.pass(arguments)...);
        if (const auto told = status >= 0 ? status : read.failed(status)) {
          return *told;
        }
      }
    };
  };
  guard.operator()<&tenon_storage::index_read, true>();
  guard.operator()<&tenon_storage::fetch, true>();
  guard.operator()<&tenon_storage::message_at, true>();
  guard.operator()<&tenon_storage::offset_by_time, true>();
  guard.operator()<&tenon_storage::query_keys, true>();
  guard.operator()<&tenon_storage::time_of, false>();
  guard_look_ups<Link>(link.own.table);
  link.own.self = &link;
  link.outer.meter = link.inner.meter;
  complete(link);
  return link.outer;
}

Result<> StorageChain::wrap(Instance& wrapper) {
  TENON_TRY(const auto offered,
            wrapper.interface<tenon_storage_wrapper>(TENON_STORAGE_WRAPPER_IID));
  const bool parks = (offered->functions->caps & TENON_WRAPPER_PARKS) != 0;
  Link& below = readers_.emplace_back(
      Link{.inner = parks ? outermost() : for_reader(ReadScope::Parks::kEverybody)});
  complete(below);
  // What lies below still has its appends counted, and is the one named if it hangs or crashes.
  below.outer.table.append = [](void* self, auto... arguments) noexcept {
    const auto& to = static_cast<const Link*>(self)->inner;
    const Call call(to.meter, "append");
    return call.result(to->append(to.self, arguments...));
  };
  guard_look_ups<Link>(below.outer.table);
  const Interface<tenon_storage>& inner = below.outer;
  const ControlScope control;
  ErrorBuffer error;
  if (const tenon_status status =
          offered->bind(offered.self, &inner.table, inner.self, error.raw());
      status < 0) {
    return error.make_error(status, "bind the wrapper " + wrapper.id() + " to the storage");
  }
  Link& link = links_.emplace_back(Link{.inner = outermost()});
  tenon_adopt(&link.own.table, sizeof link.own.table, offered->functions);
  link.own.self = offered.self;
  link.outer.meter = offered.meter;
  complete(link);
  if ((link.own->caps & TENON_WRAPPER_PACKED_BATCHES) == 0) {
    link.outer.table.caps &= ~std::uint32_t{TENON_STORAGE_PACKED_BATCH};
  }
  return ok();
}

void StorageChain::complete(Link& link) noexcept {
  link.outer.table.size = sizeof link.outer.table;
  link.outer.table.caps = link.inner->caps;
  link.outer.self = &link;
  using S = tenon_storage;
  join<&S::recover,
       &S::append,
       &S::open_queue,
       &S::queue_bounds,
       &S::index_read,
       &S::fetch,
       &S::message_at,
       &S::read_log,
       &S::log_bounds,
       &S::offset_by_time,
       &S::time_of,
       &S::request_flush,
       &S::flush_now,
       &S::query_keys,
       &S::retention,
       &S::set_floor,
       &S::drop_topics,
       &S::append_raw,
       &S::truncate,
       &S::reset,
       &S::set_visible_limit,
       &S::rebuild_counters,
       &S::stats,
       &S::set_role,
       &S::index_probe,
       &S::describe,
       &S::disk_use,
       &S::drop_topic,
       &S::drop_lmqs,
       &S::list_lmqs,
       &S::deleted_at,
       &S::list_dropped,
       &S::list_queues,
       &S::seed_queue,
       &S::list_damage,
       &S::repair,
       &S::report_damage,
       &S::prepare_append,
       &S::set_deletions_told,
       &S::survey_batch>(link);
  if (link.own->append != nullptr && link.own->survey_batch == nullptr) {
    link.outer.table.survey_batch = nullptr;  // it may edit a batch without knowing of the notes
  }
  if (link.own->append != nullptr && (link.own->caps & TENON_STORAGE_AT_OFFSET) == 0) {
    link.outer.table.caps &= ~std::uint32_t{TENON_STORAGE_AT_OFFSET};  // it may drop the offset
  }
}

}  // namespace tenon::host

// The broker's side of a storage, for the parts that check one or need one.
#pragma once

#include "arguments.h"

#include "tenon/host/loads.h"

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <vector>

namespace tenon::kit {

inline constexpr const char* kStoreId = "tenon.store.file";
inline constexpr std::string_view kTopic = "Orders";
inline constexpr std::uint32_t kQueues = 2;

/// For tenon.store.file, where another part needs a log.
const ConfigNode& small_store_options();

/// A message that was appended, and what the storage said about it.
struct Appended {
  std::uint32_t queue_id = 0;
  std::string body{};
  std::string key{};
  std::string properties{};
  tenon_append_result result{};
};

/// Remembers what a storage announces. Thread: any.
class StoreEvents final : public host::StorageEvents {
 public:
  void progress(const tenon_progress& p) noexcept override;
  void arrivals(const tenon_arrival*, std::size_t, std::size_t n) noexcept override {
    arrived += n;
  }
  void index_bits(const tenon_arrival*,
                  std::size_t,
                  std::size_t n,
                  std::uint8_t* bits,
                  std::size_t bits_stride) noexcept override;
  tenon_status deliver_time(std::uint32_t,
                            std::int64_t store_ms,
                            std::int64_t& out) noexcept override;
  void fault(tenon_status why, std::string_view what) noexcept override;
  void loading(const void* plugin, std::uint64_t load) override { loads_.loading({plugin, load}); }
  void loaded(const void* plugin,
              std::uint64_t load,
              tenon_status status,
              std::string_view reason) override {
    loads_.loaded({plugin, load}, status, reason);
  }
  void require_no_fault() const;

  std::atomic<std::size_t> arrived{0};
  std::atomic<std::uint64_t> durable{0};

 private:
  host::Loads loads_{};
  mutable std::mutex mutex_{};
  std::string fault_{};
};

/// Accepts whatever a replication plug-in announces.
class UnheardReplication : public host::ReplicationEvents {
 public:
  void progress(const tenon_progress&) noexcept override {}
  tenon_status close_gate(std::uint64_t, tenon_status) noexcept override { return TENON_OK; }
  tenon_status role_changed(const tenon_role&) noexcept override { return TENON_OK; }
  tenon_status metadata_in(std::uint32_t, std::span<const std::byte>) noexcept override {
    return TENON_OK;
  }
  void fault(tenon_status, std::string_view) noexcept override {}
};

/// The bundled file store on the session's directory, with small files, after init.
Result<std::unique_ptr<host::Instance>> open_store(const Session& session, StoreEvents& events);

class StoreClient {
 public:
  StoreClient(const Session& session, const host::Interface<tenon_storage>& storage)
      : table(storage),
        session_(session) {}

  tenon_recover_result recover() const;
  /// Holds them to their invariants.
  tenon_log_bounds bounds() const;
  /// Adds `count` messages to `log` in one call, to the queues in turn, and checks their positions.
  void append(std::size_t count, std::vector<Appended>& log) const;

  const host::Interface<tenon_storage> table;

 private:
  const Session& session_;
};

}  // namespace tenon::kit

// The master's log as its client port shows it, by requests that RocketMQ's brokers know too.
#pragma once

#include "local_log.h"

#include "tenon/plugin/host.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <utility>

namespace tenon::classic {

/// A master's access control.
enum class MasterAccess : std::uint8_t {
  kUnknown,
  kNone,
  kPresent,
  kRequired,  ///< of its replicas too
  kDenies     ///< this replica's requests
};

/// Every call blocks for a request, and throws plugin::Failure if the master does not say.
class RemoteLog {
 public:
  /// @param cancelled  no request begins while this is set
  RemoteLog(const plugin::Host& host,
            std::string address,
            std::chrono::milliseconds timeout,
            const std::atomic<bool>& cancelled)
      : host_(host),
        address_(std::move(address)),
        timeout_(timeout),
        cancelled_(cancelled) {}

  Range range();
  /// After range(), whose response has the segment size only from a Tenon broker.
  bool is_tenon() const noexcept { return segment_bytes_.has_value(); }
  void need_master() const;  ///< It throws if range() has shown a Tenon replica.
  /// After range(), also one that has failed.
  MasterAccess access() const noexcept { return access_; }
  /// After range(). Nothing if the master keeps its settings to itself.
  std::optional<std::uint64_t> segment_bytes() const;
  /// Empty if no record starts there.
  /// @param expected_bytes  extends the timeout, so that a large record gets through a narrow link
  std::string record_at(std::uint64_t offset, std::uint64_t expected_bytes) const;
  std::int64_t queue_end(std::string_view topic, std::int32_t queue_id) const;

 private:
  struct Response {
    std::int32_t code = 0;
    std::string remark;
    std::string body;
    std::int64_t offset = 0;
  };

  Response call(std::int32_t code,
                std::span<const tenon_kv> fields = {},
                std::chrono::milliseconds extra = {}) const;
  [[noreturn]] void throw_rejected(std::int32_t code, const Response& response) const;

  const plugin::Host& host_;
  std::string address_;
  std::chrono::milliseconds timeout_;
  const std::atomic<bool>& cancelled_;
  std::optional<std::uint64_t> segment_bytes_;
  MasterAccess access_ = MasterAccess::kUnknown;
  bool is_replica_ = false;
};

inline Bytes bytes_of(const std::string& text) noexcept {
  return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
}

}  // namespace tenon::classic

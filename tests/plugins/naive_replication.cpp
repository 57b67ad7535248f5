// Synchronous replication as a new author might write it. The replica goes on from its own end, and
// the master believes what it reports. The link is a file that both map.
#include "tenon/plugin.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <span>
#include <string>
#include <thread>

#include <arpa/inet.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

namespace {

using namespace tenon;

struct Link {
  std::uint64_t master_end;
  std::uint64_t replica_end;
  std::uint64_t replica_runs;
  std::uint8_t log[std::size_t{256} << 20];
};

class Naive {
 public:
  static constexpr plugin::About kAbout{
      .id = "test.naive", .version = "1.0.0", .flags = TENON_PLUGIN_STARTS_THREADS};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key("link", TENON_TYPE_STRING, nullptr, "the file that both brokers map")};
  using Interfaces = plugin::Offers<plugin::Replication>;
  static constexpr std::uint32_t kReplicationCaps =
      TENON_REPLICATION_ACKS | TENON_REPLICATION_WAITS;

  explicit Naive(plugin::Host& host)
      : host_(host),
        path_(host.config().get("link", "")) {}

  void activate() {
    const int fd = ::open(path_.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    void* const memory =
        ::ftruncate(fd, sizeof(Link)) != 0
            ? MAP_FAILED
            : ::mmap(nullptr, sizeof(Link), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    ::close(fd);
    if (memory == MAP_FAILED) {
      throw plugin::Failure(TENON_IO, "cannot map " + path_);
    }
    link_ = static_cast<Link*>(memory);
  }
  void deactivate() {
    end_role();
    ::munmap(link_, sizeof(Link));
  }

  tenon_status bind(const tenon_storage* log, void* log_self, tenon_error* /*err*/) {
    tenon_adopt(&log_, sizeof log_, log);
    log_self_ = log_self;
    return TENON_OK;
  }
  tenon_status recovered(const tenon_recover_result* /*result*/, tenon_error* /*err*/) {
    return TENON_OK;
  }
  tenon_status set_role(const tenon_role* role, tenon_error* /*err*/) {
    end_role();
    leads_ = role->role == TENON_ROLE_MASTER;
    if (leads_) {
      std::atomic_ref(link_->master_end) = 0;
      std::atomic_ref(link_->replica_runs) = 0;
    }
    if (leads_ || role->leader_addr.len > 0) {
      thread_ = std::jthread([this](const std::stop_token& stop) {
        for (; !stop.stop_requested(); std::this_thread::sleep_for(std::chrono::milliseconds(2))) {
          leads_ ? lead() : follow();
        }
      });
    }
    return TENON_OK;
  }
  void notify(const tenon_progress* /*progress*/) {}
  tenon_status ready(std::uint64_t /*end*/) { return connected_ ? TENON_OK : TENON_NOT_READY; }
  tenon_status peers(tenon_peer* out, std::size_t /*stride*/, std::size_t /*cap*/, std::size_t* n) {
    *n = connected_ || !leads_ ? 1 : 0;
    out->state = connected_ ? TENON_PEER_IN_SYNC : TENON_PEER_CONNECTING;
    out->id = plugin::str("other");
    out->acked = acked_;
    out->last_seen_ms = connected_ ? host_.wall_ms() : 0;
    out->flags = leads_ ? 0U : std::uint32_t{TENON_PEER_MASTER};
    return TENON_OK;
  }
  tenon_status command(tenon_str /*verb*/,
                       const tenon_kv* args,
                       std::size_t n,
                       const tenon_sink* /*out*/,
                       tenon_error* /*err*/) {
    for (const tenon_kv& arg : std::span(args, n)) {
      if (plugin::text(arg.key) == "offset") {
        differs_at_ = std::stoull(std::string(plugin::text(arg.value)));
        return TENON_OK;
      }
    }
    return TENON_CONFLICT;
  }

 private:
  std::uint64_t end() const {
    tenon_log_bounds bounds{};
    bounds.size = sizeof bounds;
    log_.log_bounds(log_self_, &bounds);
    return bounds.end;
  }
  void end_role() {
    thread_ = {};
    if (connected_.exchange(false) && !leads_) {
      std::atomic_ref(link_->replica_runs) = 0;
    }
  }
  void lead() {
    const std::atomic_ref sent(link_->master_end);
    tenon_view view{};
    tenon_hold hold{};
    if (log_.read_log(log_self_, sent, UINT32_MAX, 0, &view, &hold, nullptr) >= 0) {
      std::memcpy(link_->log + sent, view.ptr, view.len);
      hold.release(hold.owner, hold.id);
      sent += view.len;
    }
    connected_ = std::atomic_ref(link_->replica_runs) != 0;
    if (connected_) {
      tenon_progress progress{};
      progress.size = sizeof progress;
      progress.changed = TENON_CHANGED_REPLICATED;
      progress.replicated = acked_ = std::min(std::atomic_ref(link_->replica_end).load(), end());
      host_.replication.progress(host_.ctx(), &progress);
    }
  }
  /// Keeps no copy. Up to the difference, the frames are those of the master's log.
  void cut(std::uint64_t differs_at) {
    std::uint64_t at = 0;
    for (std::uint32_t bytes = 0; at < differs_at && at + ntohl(bytes) <= differs_at;) {
      at += ntohl(bytes);
      std::memcpy(&bytes, link_->log + at, sizeof bytes);
    }
    log_.truncate(log_self_, at, TENON_TRUNCATE_ERASE, nullptr);
  }
  void follow() {
    if (const std::uint64_t at = differs_at_.exchange(TENON_NO_LIMIT); at != TENON_NO_LIMIT) {
      cut(at);
    }
    const std::uint64_t from = end();
    if (const std::uint64_t to = std::atomic_ref(link_->master_end); from < to) {
      const tenon_bytes piece{link_->log + from, to - from};
      log_.append_raw(log_self_, from, &piece, 1, nullptr);
    }
    std::atomic_ref(link_->replica_end) = acked_ = end();
    std::atomic_ref(link_->replica_runs) = 1;
    connected_ = true;
  }

  plugin::Host& host_;
  const std::string path_;
  tenon_storage log_{};
  void* log_self_ = nullptr;
  Link* link_ = nullptr;
  std::atomic<bool> leads_{false};
  std::atomic<bool> connected_{false};
  std::atomic<std::uint64_t> acked_{0};
  std::atomic<std::uint64_t> differs_at_{TENON_NO_LIMIT};
  std::jthread thread_;
};

}  // namespace

TENON_PLUGINS(Naive);

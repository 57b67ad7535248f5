// Wiring, start and stop of a broker (spec: broker §1.2).
#include "tenon/broker/broker.h"

#include "admin/handlers.h"
#include "feature/features.h"
#include "feature/route_lookup.h"
#include "log/offset_check.h"
#include "requests/router.h"
#include "requests/services.h"
#include "role/peer_client.h"
#include "role/registrar.h"
#include "roles/group_survey.h"
#include "roles/log_repair.h"
#include "roles/replicated_role.h"
#include "service/service_host.h"
#include "state/absent_consumers.h"
#include "tables/rocksdb_tables.h"
#include "util/local_address.h"

#include "tenon/base/cores.h"
#include "tenon/base/log.h"
#include "tenon/broker/check.h"
#include "tenon/host/interceptors.h"
#include "tenon/host/thread_tag.h"
#include "tenon/net/connection.h"
#include "tenon/net/exposure.h"
#include "tenon/net/io_pool.h"
#include "tenon/net/rpc_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <functional>
#include <initializer_list>
#include <mutex>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include <time.h>

namespace tenon::broker {
namespace {

using std::chrono::milliseconds;

constexpr milliseconds kFlushScan{50};
constexpr milliseconds kOverdueScan{50};
constexpr milliseconds kSlowReadScan{100};
constexpr milliseconds kAccountsScan{200};
constexpr milliseconds kSamplePeriod{1'000};
constexpr milliseconds kItemsPeriod{10'000};
constexpr std::int64_t kExpireScanMaxMs = 10'000;
constexpr std::int64_t kExpireScansPerLife = 12;
/// For a load balancer to notice that this node is not ready.
constexpr milliseconds kBalancerNotice{3'000};
constexpr std::uint16_t kFastPortDistance = 2;
/// A slave fetches its master's whole tables in one response.
constexpr std::uint32_t kPeerFrameMaxBytes = 256u * 1024 * 1024;

void log_unwritten(std::initializer_list<Result<>> results) {
  for (const auto& written : results) {
    if (written.has_error()) {
      log_error("broker", "configuration not written reason=\"{}\"", written.error().detail);
    }
  }
}

class BrokerImpl final : public Broker {
 public:
  BrokerImpl(BrokerConfig config, host::PluginRegistry& registry, BrokerHooks hooks)
      : config_(std::move(config)),
        registry_(registry),
        hooks_(std::move(hooks)),
        clock_(hooks_.clock != nullptr ? *hooks_.clock : system_clock()),
        topics_(config_, clock_),
        groups_(config_, clock_),
        offsets_(config_.store_root, config_.limits, clock_),
        consumer_filters_(config_, clock_, filters_),
        consumers_(consumer_filters_, config_.limits),
        locks_(config_.lock_expired_ms, config_.lock_orphaned_ms),
        holds_([this](std::vector<ParkedPtr>& woken) { router_->pulls().wake(woken); }),
        stats_(clock_.wall_ms()) {}
  ~BrokerImpl() override { BrokerImpl::stop(); }

  Result<> run(const PluginSlots& slots);

  std::uint16_t port() const noexcept override { return config_.port; }
  std::string advertised_address() const override { return advertised_.address; }
  const BrokerConfig& config() const noexcept override { return config_; }
  std::vector<std::pair<std::string, std::string>> endpoints() const override {
    return service_host_.endpoints();
  }
  void register_now() override { registrar_->refresh(); }
  Result<> change_setting(const std::string& name, const std::string& value) override;
  Result<host::Started> replace_plugins(PluginKind kind,
                                        std::span<const PluginSlot> slots) override;
  void resign() override;
  milliseconds linger_left() const override;
  void stop() override;

 private:
  host::StateOwner state_owner() const;
  Result<> load_tables();
  Result<> create_store(const PluginSlots& slots);
  Result<> open_store(const PluginSlots& slots, const Result<>& tables);
  Result<> open_ports();
  Result<> listen(std::unique_ptr<net::Server>& server,
                  const net::Server::Options& options,
                  PortHandler& handler);
  Result<> listen_fast(net::Server::Options options);
  Result<> build_services();
  ForwardDeps forward_deps();
  void start_timers();
  void persist_soon();
  void persist_tables();
  void watch_tables();
  void expire_clients();
  void sample();
  template <class Fn>
  void every_on_worker(milliseconds period, Fn fn);

  BrokerConfig config_;
  host::PluginRegistry& registry_;
  BrokerHooks hooks_;
  const Clock& clock_;
  Advertised advertised_{};

  host::Interceptors interceptors_{};
  DelayLevels levels_{};
  host::PluginList filter_plugins_{TENON_FILTER_IID};
  Filters filters_{};
  Topics topics_;
  Groups groups_;
  Offsets offsets_;
  ConsumerFilters consumer_filters_;
  Consumers consumers_;
  Producers producers_{};
  QueueLocks locks_;
  HoldTable holds_;
  Stats stats_;
  std::unique_ptr<Log> log_{};
  std::unique_ptr<PullEngine> pulls_{};
  host::PluginList txn_plugins_{TENON_TXN_CHECK_IID};
  CheckPolicy check_policy_{};
  RouteLookup routes_{config_};
  std::unique_ptr<Features> features_{};
  std::unique_ptr<Metadata> metadata_{};
  std::unique_ptr<Role> role_{};
  std::unique_ptr<Workers> workers_{};
  std::unique_ptr<net::IoPool> pool_{};
  Retention retention_{config_.retention, clock_};
  LiveConfig live_{config_, clock_};
  std::unique_ptr<net::ReverseCalls> calls_ = net::ReverseCalls::create();
  std::optional<Services> services_{};
  std::unique_ptr<Forwarding> forwarding_{};  ///< null without replication
  std::unique_ptr<Router> router_{};
  PortHandler main_handler_{true};
  PortHandler fast_handler_{false};
  std::shared_ptr<tls::ServerContext> tls_{};
  std::vector<std::unique_ptr<net::ConnectionHandler>> fronts_{};
  std::unique_ptr<net::Server> main_server_{};
  std::vector<std::unique_ptr<net::Server>> other_servers_{};
  std::vector<net::Server*> group_servers_{};  ///< among them
  std::chrono::steady_clock::time_point resigned_at_{};
  net::RpcClientOptions peer_options_{};
  std::unique_ptr<PeerClient> rpc_{};
  std::unique_ptr<Registrar> registrar_{};
  std::unique_ptr<LogRepair> repair_{};
  std::optional<AbsentConsumers> absent_consumers_{};
  ServiceHost service_host_{config_, interceptors_};

  std::mutex stop_mutex_;
  bool stopped_ = false;
  bool tables_loaded_ = false;
  std::atomic<bool> persist_pending_{false};
  int day_ = -1;
};

Result<> BrokerImpl::run(const PluginSlots& slots) {
  TENON_TRY(levels_, DelayLevels::parse(config_.message_delay_level));
  TENON_TRY(tls_, tls::ServerContext::create(config_.tls));
  TENON_TRY(replace_plugins(PluginKind::kInterceptor, slots.interceptors));
  if (config_.peer.require_access_control && !interceptors_.controls_access()) {
    return Error{Errc::kInvalid,
                 "require_access_control is set in [peer], but no interceptor controls access"};
  }
  TENON_TRY(const auto tls_to_peers, peer_tls(config_.peer));
  if (config_.peer.tls && !config_.peer.verify) {
    log_warn("broker",
             "verify is false in [peer]: whoever can redirect a connection can pose as a name "
             "server or broker");
  }
  peer_options_.tls = tls_to_peers;
  peer_options_.limits.frame_max_bytes = kPeerFrameMaxBytes;
  TENON_TRY(create_store(slots));
  TENON_TRY(replace_plugins(PluginKind::kService, slots.services));
  live_.add(
      "deleteWhen",
      [this] { return retention_.hours(); },
      [this](std::string_view text) { return retention_.set_hours(text); });
  TENON_TRY(live_.load());
  TENON_TRY(refuse_rocksdb_tables(config_.store_root));
  const Result<> tables = load_tables();
  if (slots.replication.plugin.empty()) {  // else the group may have what a file has lost
    TENON_TRY(tables);
  }
  TENON_TRY(replace_plugins(PluginKind::kFilter, slots.filters));
  TENON_TRY(consumer_filters_.load());
  TENON_TRY(open_store(slots, tables));
  workers_ = std::make_unique<Workers>(config_);
  TENON_TRY(pool_, net::IoPool::start({.threads = config_.io_threads, .name = "io"}));
  for (std::size_t i = 0; i < pool_->size(); ++i) {
    pool_->at(i).post([] { thread_local const host::ThreadTag tag(TENON_AT_IO); });
  }
  TENON_TRY(open_ports());
  net::warn_if_exposed({.server = "broker",
                        .listen_host = config_.listen_host,
                        .has_access_control = interceptors_.controls_access()},
                       config_.tls);
  tables_loaded_ = true;
  rpc_ = std::make_unique<PeerClient>(config_.peer, *pool_, peer_options_);
  routes_.use(std::bind_front(&PeerClient::call_blocking, rpc_.get()));
  registrar_ = std::make_unique<Registrar>(config_, advertised_, topics_, *pool_, tls_to_peers);
  topics_.on_change([this] {
    registrar_->trigger();
    persist_soon();
  });
  groups_.on_change([this] { persist_soon(); });
  absent_consumers_.emplace(
      AbsentConsumers::Deps{config_, *log_, topics_, offsets_, routes_, *rpc_});
  start_timers();
  persist_tables();
  TENON_TRY(role_->start(*registrar_, *rpc_, advertised_.address));
  if (role_->replicated()) {
    retention_.consult(group_surveyor(config_, *rpc_, *role_, advertised_.address));
    repair_ = std::make_unique<LogRepair>(
        config_, *log_, *rpc_, advertised_.address, [this] { return role_->master_address(); });
  }
  service_host_.attach({*services_,
                        *pool_,
                        main_handler_,
                        *rpc_,
                        forward_deps(),
                        [this](std::int32_t code) { return router_->polls(code); },
                        forwarding_.get(),
                        [this] {
                          std::size_t count = main_server_->connection_count();
                          for (const auto& server : other_servers_) {
                            count += server->connection_count();
                          }
                          return count;
                        }});
  log_info("broker",
           "serving name={} cluster={} address={} store={} io_threads={}",
           config_.name,
           config_.cluster,
           advertised_.address,
           config_.store_root.string(),
           config_.io_threads);
  return ok();
}

host::StateOwner BrokerImpl::state_owner() const {
  if (role_ == nullptr || !role_->replicated()) {
    return host::StateOwner::kAlone;
  }
  return log_->is_replica() ? host::StateOwner::kReplica : host::StateOwner::kMaster;
}

Result<host::Started> BrokerImpl::replace_plugins(PluginKind kind,
                                                  std::span<const PluginSlot> slots) {
  using Instances = std::span<host::Instance* const>;
  const auto specs = [&](const char* name) {
    std::vector<host::PluginSpec> out;
    for (const PluginSlot& slot : slots) {
      out.push_back({slot.plugin, instance_options(config_, clock_, name, slot), slot.required});
    }
    return out;
  };
  switch (kind) {
    case PluginKind::kFilter:
      return filter_plugins_.update(registry_, specs("filter"), [this](Instances all) -> Result<> {
        TENON_TRY(const auto tables, host::interfaces_of<tenon_filter>(all, TENON_FILTER_IID));
        return filters_.replace(tables);
      });
    case PluginKind::kTxnCheck:
      return txn_plugins_.update(registry_, specs("txn_check"), [this](Instances all) {
        return check_policy_.use(all.empty() ? nullptr : all.front());
      });
    case PluginKind::kInterceptor:
      return interceptors_.load(registry_, specs("interceptor"), state_owner());
    case PluginKind::kService:
      break;
  }
  return service_host_.load(registry_, specs("service"));
}

Result<> BrokerImpl::load_tables() {
  for (const Result<>& loaded : {topics_.load(), groups_.load(), offsets_.load()}) {
    TENON_TRY(loaded);
  }
  return ok();
}

Result<> BrokerImpl::create_store(const PluginSlots& slots) {
  IndexBitsSource* const bits = config_.calc_filter_bitmap ? &consumer_filters_ : nullptr;
  TENON_TRY(log_,
            Log::create(config_, registry_, slots.storage, clock_, levels_, hooks_.on_fault, bits));
  TENON_TRY(log_->wrap(registry_, slots.storage_wrappers));
  // A storage that flushes synchronously is waited for, whoever asked for it.
  config_.sync_flush = config_.sync_flush || (log_->info().flags & TENON_INFO_SYNC_FLUSH) != 0;
  if (log_->info().lmq_max > 0) {
    offsets_.keep_light_file();
  }
  pulls_ = std::make_unique<PullEngine>(config_, *log_);
  const auto delete_lmqs = [this](std::span<tenon_lmq_state> lmqs, Tenure tenure) {
    return metadata_->delete_lmqs(lmqs, tenure);
  };
  features_ = std::make_unique<Features>(FeatureDeps{config_,
                                                     clock_,
                                                     advertised_.store_host,
                                                     advertised_.ip,
                                                     *log_,
                                                     topics_,
                                                     groups_,
                                                     offsets_,
                                                     producers_,
                                                     stats_,
                                                     filters_,
                                                     *pulls_,
                                                     check_policy_,
                                                     consumers_,
                                                     routes_,
                                                     slots.replication.plugin,
                                                     delete_lmqs});
  return features_->attach(registry_, slots);
}

Result<> BrokerImpl::open_store(const PluginSlots& slots, const Result<>& tables) {
  if (!slots.txn_check.plugin.empty()) {
    TENON_TRY(replace_plugins(PluginKind::kTxnCheck, {&slots.txn_check, 1}));
  }
  const MetadataDeps deps{config_, clock_, *log_, topics_, groups_, offsets_, locks_, *features_};
  metadata_ = std::make_unique<Metadata>(deps);
  metadata_->files_loaded(tables);
  watch_tables();
  role_ = std::make_unique<Role>(deps, *metadata_);
  TENON_TRY(role_->bind(registry_, slots.replication));
  role_->accounts().connect(interceptors_);
  TENON_TRY(log_->recover());
  TENON_TRY(features_->activate());
  log_->add(static_cast<ArrivalListener&>(holds_));
  log_->add(*features_);
  TENON_TRY(log_->activate());
  topics_.watch_batch_topics([this](std::string_view topic) { log_->expect_batches(topic); });
  TENON_TRY(metadata_->recovered());
  features_->load();
  return ok();
}

Result<> BrokerImpl::listen(std::unique_ptr<net::Server>& server,
                            const net::Server::Options& options,
                            PortHandler& handler) {
  net::ConnectionHandler* front = &handler;
  if (hooks_.intercept) {
    front = fronts_.emplace_back(hooks_.intercept(handler)).get();
  }
  auto listening = net::Server::listen(*pool_, options, *front);
  if (listening.has_error()) {
    Error error = std::move(listening).error();
    if (error.code == Errc::kConflict) {
      error.detail += fmt::format(
          "; stop what listens on port {} (another broker?) or choose another port, whose "
          "neighbour two below must be free too",
          options.port);
    } else if (error.code == Errc::kDenied) {
      error.detail += "; choose a port above 1023";
    }
    return error;
  }
  server = std::move(listening).value();
  if ((options.entrance & net::entrance::kGroup) != 0) {
    group_servers_.push_back(server.get());
  }
  return ok();
}

Result<> BrokerImpl::open_ports() {
  net::Server::Options options;
  options.host = config_.listen_host;
  options.port = config_.port;
  options.connection_max = config_.connection_max;
  options.limits.frame_max_bytes = config_.frame_max_bytes;
  options.limits.out_pause_bytes = config_.unsent_pause_bytes;
  options.limits.out_max_bytes = config_.unsent_max_bytes;
  options.limits.shared = std::make_shared<net::SharedMemory>();  // both ports together
  options.limits.shared->unsent_max_bytes = config_.unsent_total_bytes;
  options.limits.shared->receive_max_bytes = config_.receive_total_bytes;
  options.limits.idle_timeout = milliseconds(config_.idle_connection_ms);
  options.tls = tls_;
  const std::vector<ExtraPort> extras = extra_ports(config_);
  if (extras.empty()) {  // else a broker on a balancer's machine could not call this one
    options.proxy_protocol_from = config_.proxy_protocol_from;
  }
  if (config_.port == 0) {
    TENON_TRY(listen(main_server_, options, main_handler_));
    config_.port = main_server_->port();
    config_.fast_port = false;
  }
  TENON_TRY(advertised_, advertise(config_, config_.port));
  if (!role_->replicated()) {
    TENON_TRY(role_->start_alone());
  }
  TENON_TRY(build_services());
  if (main_server_ == nullptr) {
    TENON_TRY(listen(main_server_, options, main_handler_));
  }
  TENON_TRY(listen_fast(options));
  options.proxy_protocol_from = config_.proxy_protocol_from;
  for (const ExtraPort& extra : extras) {
    options.port = extra.port;
    options.entrance = extra.entrance;
    TENON_TRY(listen(other_servers_.emplace_back(), options, main_handler_));
    TENON_TRY(listen_fast(options));
  }
  warn_if_nobody_listens(config_, advertised_);
  return ok();
}

Result<> BrokerImpl::listen_fast(net::Server::Options options) {
  if (!config_.fast_port || options.port <= kFastPortDistance) {
    return ok();
  }
  // Trap: a pull on this port is an unknown request (broker §1.2).
  options.port = static_cast<std::uint16_t>(options.port - kFastPortDistance);
  return listen(other_servers_.emplace_back(), options, fast_handler_);
}

Result<> BrokerImpl::build_services() {
  services_.emplace(
      Services{config_,    clock_,     advertised_,   *log_,         retention_,
               topics_,    groups_,    offsets_,      filters_,      consumer_filters_,
               consumers_, producers_, locks_,        *pulls_,       holds_,
               *workers_,  stats_,     *features_,    *calls_,       live_,
               *metadata_, *role_,     hooks_.reload, interceptors_, &registry_});
  live_.add("aclEnable", [this] { return interceptors_.controls_access() ? "true" : "false"; }, {});
  live_.add("brokerIP1", [this] { return advertised_.ip; }, {});
  live_.add("advertisedAddress", [this] { return advertised_.address; }, {});
  if (advertised_.outside_store_host.port != 0) {
    live_.add("outsideStoreHost", [this] { return to_string(advertised_.outside_store_host); }, {});
  }
  for (const auto& [key, get] : role_->status().settings()) {
    live_.add(key, get, {});
  }
  if (role_->replicated()) {
    forwarding_ = std::make_unique<Forwarding>(forward_deps(), *pool_);
  }
  Handlers handlers = handler_table(*services_);
  const Services& s = *services_;
  TENON_TRY(add_claimed_handlers(handlers,
                                 {s.config, s.log, s.features, s.role, s.interceptors, s.stats}));
  router_ = std::make_unique<Router>(
      *services_, std::move(handlers), *pool_, main_handler_, forwarding_.get());
  router_->pulls().serve_light_queues(log_->info().lmq_max);
  main_handler_.serve(*router_);
  fast_handler_.serve(*router_);
  return ok();
}

ForwardDeps BrokerImpl::forward_deps() {
  return {config_,
          config_.name,
          log_.get(),
          *calls_,
          stats_.rejections(),
          consumers_.budget(),
          [this] { return role_->master_address(); },
          [this](net::ConnectionHandler& requests) {
            return net::RpcClient::create(*pool_, peer_options_, &requests);
          },
          [this](const Request& request) { router_->serve_later(request); }};
}

template <class Fn>
void BrokerImpl::every_on_worker(milliseconds period, Fn fn) {
  pool_->at(0).every(period, [this, fn] {
    // A full lane skips a round.
    (void)workers_->post(Workers::Lane::kAdmin, fn);
  });
}

void BrokerImpl::start_timers() {
  every_on_worker(milliseconds(config_.flush_delay_offset_ms), [this] { features_->persist(); });
  every_on_worker(milliseconds(config_.flush_consumer_offset_ms), [this] { persist_tables(); });
  every_on_worker(milliseconds(std::clamp<std::int64_t>(
                      config_.channel_expired_ms / kExpireScansPerLife, 1, kExpireScanMaxMs)),
                  [this] { expire_clients(); });
  every_on_worker(milliseconds(config_.retention.round_ms), [this] {
    absent_consumers_->look();
    retention_.round(*log_, offsets_);
    absent_consumers_->look();
  });
  pool_->at(0).every(kSamplePeriod, [this] { sample(); });
  every_on_worker(kItemsPeriod, [this] { stats_.sample_items(clock_.wall_ms(), config_.cluster); });
  pool_->at(0).every(kSlowReadScan, [this] {
    log_->loads().expire();
    workers_->relieve(host::StorageChain::reading_workers());
  });
  if (config_.fast_failure) {
    // By each thread: one that appends to a disk that stalls does not come to it.
    for (std::size_t i = 0; i < pool_->size(); ++i) {
      pool_->at(i).every(kOverdueScan, [this] { workers_->expire(clock_.mono_ns()); });
    }
  }
  if (log_->puts_wait()) {
    pool_->at(0).every(kFlushScan, [this] {
      log_->expire_waits(clock_.mono_ns());
      metadata_->proposals().expire(clock_.mono_ns());
    });
  }
  if (role_->replicated()) {
    pool_->at(0).every(kSamplePeriod, [this] { metadata_->wake_watchers(); });
  }
  if (metadata_->accounts().used()) {
    every_on_worker(kAccountsScan, [this] { role_->accounts().watch(); });
  }
}

void BrokerImpl::sample() {
  const std::int64_t now_ms = clock_.wall_ms();
  stats_.sample(now_ms);
  const std::time_t seconds = static_cast<std::time_t>(now_ms / 1000);
  std::tm tm{};
  ::localtime_r(&seconds, &tm);
  if (day_ >= 0 && day_ != tm.tm_yday) {
    stats_.roll_day();
  }
  day_ = tm.tm_yday;
}

/// Nothing of a deleted topic or group is left to one that gets its name.
void BrokerImpl::watch_tables() {
  topics_.on_create(
      [this](std::string_view topic) { drop_earlier_offsets(*log_, topic, offsets_); });
  metadata_->on_deleted(
      [this](std::string_view topic) {
        stats_.items().remove_topic(topic);
        return consumer_filters_.remove_topic(topic);
      },
      [this](std::string_view group) {
        stats_.items().remove_group(group);
        return consumer_filters_.remove_group(group);
      });
}

void BrokerImpl::persist_soon() {
  const auto persist = [this] {
    persist_pending_.store(false);
    log_unwritten({topics_.persist(), groups_.persist(), offsets_.sync()});
  };
  if (!persist_pending_.exchange(true) && !workers_->post(Workers::Lane::kAdmin, persist)) {
    persist_pending_.store(false);
  }
}

void BrokerImpl::persist_tables() {
  metadata_->offset_check().repeat();
  log_unwritten({topics_.persist(),
                 groups_.persist(),
                 offsets_.persist(),
                 consumer_filters_.persist(),
                 metadata_->local_commits().persist()});
}

void BrokerImpl::expire_clients() {
  const std::int64_t before_ms = clock_.wall_ms() - config_.channel_expired_ms;
  locks_.sweep(clock_.wall_ms());
  // Better than Java: the rest of a group hears of it (broker §10.2).
  for (const auto& connection : consumers_.expire(before_ms, config_.notify_consumer_ids_changed)) {
    connection->close(net::CloseReason::kIdle);
  }
  for (const auto& connection : producers_.expire(before_ms)) {
    connection->close(net::CloseReason::kIdle);
  }
}

Result<> BrokerImpl::change_setting(const std::string& name, const std::string& value) {
  TENON_TRY(live_.change_configured(name, value));
  settings_changed({config_, *log_, topics_, live_, hooks_.reload},
                   {.permission_changed = name == "brokerPermission"});
  return ok();
}

void BrokerImpl::resign() {
  service_host_.leave();
  if (forwarding_ != nullptr) {
    forwarding_->note_role();  // it may have been elected since the last tick
  }
  resigned_at_ = std::chrono::steady_clock::now();
  role_->resign();
}

milliseconds BrokerImpl::linger_left() const {
  const bool needed = forwarding_ != nullptr && (forwarding_->has_senders() || !producers_.empty());
  const milliseconds routed(needed ? forwarding_->routed_for_ms() : 0);
  if (!service_host_.has_clients() &&
      std::ranges::all_of(group_servers_, [](auto* one) { return one->connection_count() == 0; })) {
    return routed;
  }
  const auto noticed = resigned_at_ + std::min(kBalancerNotice, milliseconds(config_.linger_ms));
  return std::max(routed,
                  std::chrono::ceil<milliseconds>(noticed - std::chrono::steady_clock::now()));
}

void BrokerImpl::stop() {
  const std::scoped_lock lock(stop_mutex_);
  if (std::exchange(stopped_, true)) {
    return;
  }
  service_host_.detach();
  if (forwarding_ != nullptr) {
    role_->resign();
    forwarding_->recall_reads();
  }
  if (router_ != nullptr) {
    router_->pulls().dismiss_consumers(
        std::ranges::any_of(group_servers_, [](auto* one) { return one->connection_count() > 0; }));
  }
  if (forwarding_ != nullptr) {
    forwarding_->drain();
    // While nothing is under way. Their clients connect again, and reach another node.
    for (net::Server* server : group_servers_) {
      server->stop();
    }
    forwarding_->drain();
  }
  if (role_ != nullptr) {
    role_->hand_over();
  }
  if (registrar_ != nullptr) {
    registrar_->stop();
  }
  if (workers_ != nullptr) {
    log_->loads().close();
    workers_->stop();  // answers what waits there; later requests are answered "busy"
  }
  if (role_ != nullptr) {
    role_->stop();
    metadata_->wake_watchers();
    log_->expire_waits(kNoDeadline);
  }
  if (main_server_ != nullptr) {
    main_server_->stop();
  }
  for (const auto& server : other_servers_) {
    if (server != nullptr) {
      server->stop();
    }
  }
  if (forwarding_ != nullptr) {
    forwarding_->stop();
  }
  if (rpc_ != nullptr) {
    rpc_->stop();
    repair_.reset();
    absent_consumers_.reset();
    retention_.consult({});
  }
  if (pool_ != nullptr) {
    pool_->stop();
  }
  if (tables_loaded_) {
    log_unwritten({topics_.flush(), groups_.flush()});
    features_->persist();
    persist_tables();
  }
  if (log_ != nullptr) {
    log_->close();
  }
  service_host_.close();
  if (tables_loaded_) {
    log_info("broker", "stopped name={}", config_.name);
  }
}

}  // namespace

Result<std::unique_ptr<Broker>> Broker::start(const BrokerConfig& config,
                                              host::PluginRegistry& registry,
                                              const PluginSlots& slots,
                                              BrokerHooks hooks) {
  TENON_TRY(validate(config));
  TENON_TRY(check_slots(config, slots));
  BrokerConfig filled = config;
  if (filled.name.empty()) {
    filled.name = host_name();
  }
  if (filled.io_threads == 0) {
    filled.io_threads = static_cast<std::uint32_t>(std::clamp<std::size_t>(usable_cores(), 1, 4));
  }
  auto broker = std::make_unique<BrokerImpl>(std::move(filled), registry, std::move(hooks));
  TENON_TRY(broker->run(slots));
  return std::unique_ptr<Broker>(std::move(broker));
}

}  // namespace tenon::broker

#include "instance.h"

#include "required_members.h"

#include "tenon/base/log.h"
#include "tenon/host/call.h"
#include "tenon/host/instance_options.h"
#include "tenon/host/pairs.h"
#include "tenon/host/thread_tag.h"

#include <fmt/format.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <cstring>
#include <mutex>
#include <set>
#include <shared_mutex>
#include <utility>

namespace tenon::host {
namespace {

/// What may exist only once in the process: singletons by id, state owners by id and folder.
class Exclusive {
 public:
  static Result<Exclusive> claim(const PluginInfo& plugin, const InstanceOptions& options) {
    Exclusive e;
    if ((plugin.flags & TENON_PLUGIN_SINGLETON) != 0) {
      e.key_ = plugin.id;
    } else if ((plugin.flags & TENON_PLUGIN_OWNS_STATE) != 0 && !options.store_root.empty()) {
      e.key_ = plugin.id + " on " + options.store_root.lexically_normal().string();
    }
    const std::scoped_lock lock(mutex());
    if (!e.key_.empty() && !taken().insert(e.key_).second) {
      Error error{
          Errc::kConflict,
          fmt::format("there is an instance of {} already, and it allows only one", e.key_)};
      e.key_.clear();
      return error;
    }
    return e;
  }
  Exclusive(Exclusive&& other) noexcept
      : key_(std::exchange(other.key_, {})) {}
  Exclusive& operator=(Exclusive&&) = delete;
  ~Exclusive() {
    if (!key_.empty()) {
      const std::scoped_lock lock(mutex());
      taken().erase(key_);
    }
  }

 private:
  Exclusive() = default;
  static std::mutex& mutex() {
    static auto* m = new std::mutex;
    return *m;
  }
  static std::set<std::string>& taken() {
    static auto* t = new std::set<std::string>;
    return *t;
  }
  std::string key_{};
};

enum class State { kCreated, kInited, kActive };

std::string_view to_string(State s) {
  switch (s) {
    case State::kCreated:
      return "created";
    case State::kInited:
      return "inited";
    case State::kActive:
      return "active";
  }
  return "unknown";
}

/// For an instance whose owner takes no completions: its quiesce() waits for them itself.
class AwaitedCompletions final : public CompletionEvents {
 public:
  InstanceOptions added_to(InstanceOptions options) {
    in_use_ = options.completion_events == nullptr;
    options.completion_events = in_use_ ? this : options.completion_events;
    return options;
  }
  void complete(const tenon_completion*, std::size_t, std::size_t) noexcept override {
    const std::scoped_lock lock(mutex_);
    completed_ = true;
    changed_.notify_one();
  }
  /// @return whether one has come
  bool await(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex_);
    return in_use_ &&
           changed_.wait_for(lock, timeout, [this] { return std::exchange(completed_, false); });
  }

 private:
  bool in_use_ = false;
  std::mutex mutex_{};
  std::condition_variable changed_{};
  bool completed_ = false;  ///< guarded by mutex_
};

class InstanceImpl final : public Instance {
 public:
  InstanceImpl(std::shared_ptr<const Library> library,
               const PluginInfo& info,
               const InstanceOptions& options,
               const RegistryOptions& registry,
               std::shared_ptr<ExecCore> core,
               std::shared_ptr<ActiveInstances> active,
               Exclusive exclusive)
      : library_(std::move(library)),
        info_(info),
        name_(options.name.empty() ? info.id : options.name),
        timeout_(options.shutdown_timeout),
        core_(core),
        active_(std::move(active)),
        services_(std::make_unique<Services>(
            completions_->added_to(options), info.id, registry, std::move(core))),
        exclusive_(std::move(exclusive)) {}
  ~InstanceImpl() override;

  Result<> create();
  const std::string& id() const noexcept override { return info_.id; }
  const std::string& name() const noexcept override { return name_; }
  const PluginInfo& plugin() const noexcept override { return info_; }
  bool active() const noexcept override { return state_ == State::kActive; }
  bool file_changed() const override { return library_->file_changed(); }
  CallMeter& meter() noexcept override { return services_->meter; }
  Result<> init() override;
  Result<> activate() override;
  void deactivate() override;
  Result<bool> quiesce(tenon_token token) override;
  Result<> reconfigure(const ConfigNode* options) override;
  std::vector<std::pair<std::string, std::string>> status() override;
  std::vector<MetricSample> metrics() const override { return services_->metrics.snapshot(); }
  HoldCounter& holds() noexcept override { return services_->holds; }
  void* self() const noexcept override { return plugin_.self; }
  const void* raw_interface(const char* iid) override;
  ConfigNode options() const {
    const std::scoped_lock lock(options_mutex_);
    return options_;
  }

 protected:
  Result<> adopt(const char* iid, void* table, std::size_t table_bytes) override;

 private:
  Result<bool> begin_quiesce(tenon_token token);
  void note_options() {
    const std::scoped_lock lock(options_mutex_);
    options_ = services_->config.root();
  }
  Call calling(const char* function) const noexcept {
    return {services_->meter.plugin(), function, kControlBudget};
  }
  Error failure(std::string_view what, const Error& e) const {
    return Error{e.code, fmt::format("plug-in {}: {}: {}", name_, what, e.detail), e.os_errno};
  }
  Error wrong_state(std::string_view what) const {
    return Error{Errc::kConflict,
                 fmt::format("plug-in {}: cannot {} while {}", name_, what, to_string(state_))};
  }

  const std::shared_ptr<const Library> library_;
  const PluginInfo info_;
  const std::string name_;
  const std::chrono::milliseconds timeout_;
  std::shared_ptr<ExecCore> core_;
  const std::shared_ptr<ActiveInstances> active_;
  std::unique_ptr<AwaitedCompletions> completions_ = std::make_unique<AwaitedCompletions>();
  std::unique_ptr<Services> services_;
  Exclusive exclusive_;
  tenon_plugin plugin_{};
  std::atomic<State> state_{State::kCreated};  ///< status() reads it on any thread
  std::shared_mutex transition_{};  ///< keeps status() apart from activate() and deactivate()
  mutable std::mutex options_mutex_{};
  ConfigNode options_{};  ///< a copy, since the original belongs to the control thread
};

Result<> InstanceImpl::create() {
  const ControlScope control;
  const tenon_plugin* theirs = nullptr;
  ErrorBuffer err;
  const Call call = calling("create");
  const tenon_status s =
      library_->factory().create(info_.id.c_str(), services_->host(), &theirs, err.raw());
  if (s < 0) {
    return failure("create", err.make_error(s));
  }
  if (theirs == nullptr) {
    return failure("create", Error{Errc::kInvalid, "the factory gave no instance"});
  }
  tenon_adopt(&plugin_, sizeof plugin_, theirs);
  const std::pair<const char*, bool> required[] = {
      {"init", plugin_.init != nullptr},
      {"activate", plugin_.activate != nullptr},
      {"deactivate", plugin_.deactivate != nullptr},
      {"destroy", plugin_.destroy != nullptr},
      {"get_interface", plugin_.get_interface != nullptr}};
  for (const auto& [member, present] : required) {
    if (!present) {
      plugin_.destroy = nullptr;  // not an instance: nothing of it is called
      return failure("create",
                     Error{Errc::kInvalid, fmt::format("tenon_plugin: member {} is null", member)});
    }
  }
  return ok();
}

Result<> InstanceImpl::init() {
  const ControlScope control;
  if (state_ != State::kCreated) {
    return wrong_state("init");
  }
  if (auto required = services_->config.check_required(info_); !required) {
    return failure("init", required.error());
  }
  ErrorBuffer err;
  const Call call = calling("init");
  if (const tenon_status s = plugin_.init(plugin_.self, err.raw()); s < 0) {
    return failure("init", err.make_error(s));
  }
  if (auto unknown = services_->config.check_unknown(info_); !unknown) {
    return failure("init", unknown.error());
  }
  note_options();
  state_ = State::kInited;
  return ok();
}

Result<> InstanceImpl::activate() {
  const ControlScope control;
  if (state_ != State::kInited) {
    return wrong_state("activate");
  }
  std::unique_lock transition(transition_);
  services_->exec->open(core_);
  services_->set_active(true);
  ErrorBuffer err;
  const Call call = calling("activate");
  if (const tenon_status s = plugin_.activate(plugin_.self, err.raw()); s < 0) {
    return failure("activate", err.make_error(s));
  }
  state_ = State::kActive;
  transition.unlock();
  active_->add(info_, *this);
  return ok();
}

void InstanceImpl::deactivate() {
  const ControlScope control;
  if (state_ != State::kActive) {
    return;
  }
  active_->remove(*this);
  const std::scoped_lock transition(transition_);
  const Call call = calling("deactivate");
  services_->set_active(false);
  plugin_.deactivate(plugin_.self);
  state_ = State::kInited;
  services_->exec->close(timeout_);
}

Result<bool> InstanceImpl::quiesce(tenon_token token) {
  TENON_TRY(const bool done, begin_quiesce(token));
  return done || completions_->await(timeout_);
}

Result<bool> InstanceImpl::begin_quiesce(tenon_token token) {
  const ControlScope control;
  if (state_ != State::kActive) {
    return wrong_state("quiesce");
  }
  if (plugin_.quiesce == nullptr) {
    return true;
  }
  ErrorBuffer err;
  const Call call = calling("quiesce");
  const tenon_status s = plugin_.quiesce(plugin_.self, token, err.raw());
  if (s < 0) {
    return failure("quiesce", err.make_error(s));
  }
  return s != TENON_PENDING;
}

Result<> InstanceImpl::reconfigure(const ConfigNode* options) {
  const ControlScope control;
  if (state_ != State::kActive) {
    return wrong_state("reconfigure");
  }
  if (plugin_.reconfigure == nullptr) {
    return failure(
        "reconfigure",
        Error{Errc::kUnsupported, "the plug-in reads its options only at start; restart"});
  }
  const ConfigNode* before = &services_->config.root();
  services_->config.replace(options);
  ErrorBuffer err;
  const Call call = calling("reconfigure");
  if (const tenon_status s = plugin_.reconfigure(plugin_.self, err.raw()); s < 0) {
    services_->config.replace(before);
    return failure("reconfigure", err.make_error(s));
  }
  note_options();
  return ok();
}

std::vector<std::pair<std::string, std::string>> InstanceImpl::status() {
  std::vector<std::pair<std::string, std::string>> out;
  const std::shared_lock settled(transition_, std::try_to_lock);
  if (settled && plugin_.status != nullptr && state_ != State::kCreated) {
    auto put = [&](std::string_view key, std::string_view value) { out.emplace_back(key, value); };
    const tenon_sink sink = pair_sink(put);
    const Call call = calling("status");
    plugin_.status(plugin_.self, &sink);
  }
  return out;
}

const void* InstanceImpl::raw_interface(const char* iid) {
  return state_ == State::kCreated ? nullptr : plugin_.get_interface(plugin_.self, iid);
}

Result<> InstanceImpl::adopt(const char* iid, void* table, std::size_t table_bytes) {
  if (state_ == State::kCreated) {
    return wrong_state("offer an interface");
  }
  const void* theirs = raw_interface(iid);
  if (theirs == nullptr) {
    return Error{Errc::kUnsupported, fmt::format("plug-in {} does not offer {}", id(), iid)};
  }
  tenon_adopt(table, table_bytes, theirs);
  std::uint32_t copied = 0;
  std::memcpy(&copied, table, sizeof copied);
  if (auto complete = check_required_members(iid, table, copied); !complete) {
    return Error{complete.error().code,
                 fmt::format("plug-in {}: {}; repair the plug-in", name_, complete.error().detail)};
  }
  return ok();
}

InstanceImpl::~InstanceImpl() {
  deactivate();
  bool idle = services_->exec->close(timeout_);
  if (!services_->holds.wait_none(timeout_)) {
    services_->exec->report(
        LogLevel::kError,
        fmt::format("plug-in instance has open holds and is not destroyed plugin={} holds={}",
                    info_.id,
                    services_->holds.open()));
    idle = false;
  } else if (!idle) {
    services_->exec->report(
        LogLevel::kError,
        fmt::format(
            "plug-in code still runs after deactivate, the instance is not destroyed plugin={}",
            info_.id));
  }
  if (idle) {
    const ControlScope control;
    if (plugin_.destroy != nullptr) {
      const Call call = calling("destroy");
      plugin_.destroy(plugin_.self);
    }
    return;
  }
  // Something of the plug-in may still call us: what it reaches must outlive it.
  struct Parked {
    std::unique_ptr<AwaitedCompletions> completions;
    std::unique_ptr<Services> services;
    std::shared_ptr<const Library> library;
    void* self;
  };
  static auto* parked = new std::vector<Parked>;
  static auto* mutex = new std::mutex;
  const std::scoped_lock lock(*mutex);
  parked->push_back({std::move(completions_), std::move(services_), library_, plugin_.self});
}

}  // namespace

ConfigNode options_in_force(const Instance& instance) {
  return dynamic_cast<const InstanceImpl&>(instance).options();
}

Result<std::unique_ptr<Instance>> create_instance(std::shared_ptr<const Library> library,
                                                  const PluginInfo& plugin,
                                                  const InstanceOptions& options,
                                                  const RegistryOptions& registry,
                                                  std::shared_ptr<ExecCore> core,
                                                  std::shared_ptr<ActiveInstances> active) {
  TENON_TRY(auto exclusive, Exclusive::claim(plugin, options));
  auto instance = std::make_unique<InstanceImpl>(std::move(library),
                                                 plugin,
                                                 options,
                                                 registry,
                                                 std::move(core),
                                                 std::move(active),
                                                 std::move(exclusive));
  TENON_TRY(instance->create());
  return std::unique_ptr<Instance>(std::move(instance));
}

}  // namespace tenon::host

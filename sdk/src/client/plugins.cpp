#include "client/plugins.h"

#include "client/errors.h"

#include "tenon/base/log.h"
#include "tenon/config/toml.h"

#include <algorithm>

namespace tenon::sdk {
namespace {

constexpr const char* kSelectorId = "tenon.queue-selector/1";
constexpr const char* kAllocatorId = "tenon.queue-allocator/1";
constexpr std::uint32_t kClientSide = 2;

class Averagely : public Allocator {
 public:
  std::string_view wire_name() const noexcept override { return "AVG"; }
  Result<std::vector<Queue>> allocate(std::string_view,
                                      std::string_view,
                                      const std::vector<Queue>& queues,
                                      const std::vector<std::string>& clients,
                                      std::size_t self_index) override {
    return allocate_averagely(queues, clients.size(), self_index);
  }
};

class ByBroker final : public Averagely {
 public:
  std::string_view wire_name() const noexcept override { return kBrokerAllocator; }
  bool asks_broker() const noexcept override { return true; }
};

std::vector<tenon_queue_ref> queue_refs(const std::vector<Queue>& queues) {
  std::vector<tenon_queue_ref> refs;
  refs.reserve(queues.size());
  for (const Queue& q : queues) {
    refs.push_back({host::abi_str(q.broker), static_cast<std::uint32_t>(q.id), 0});
  }
  return refs;
}

class PluginAllocator final : public Allocator {
 public:
  PluginAllocator(PluginInstance instance, host::Interface<tenon_allocator> table)
      : instance_(std::move(instance)),
        table_(table) {}
  ~PluginAllocator() override { instance_.host->deactivate(); }
  PluginAllocator(const PluginAllocator&) = delete;
  PluginAllocator& operator=(const PluginAllocator&) = delete;

  std::string_view wire_name() const noexcept override {
    return table_->wire_name == nullptr ? std::string_view() : table_->wire_name;
  }

  Result<std::vector<Queue>> allocate(std::string_view group,
                                      std::string_view topic,
                                      const std::vector<Queue>& queues,
                                      const std::vector<std::string>& clients,
                                      std::size_t self_index) override {
    const std::vector<tenon_queue_ref> refs = queue_refs(queues);
    std::vector<tenon_str> names;
    names.reserve(clients.size());
    for (const std::string& c : clients) {
      names.push_back(host::abi_str(c));
    }
    tenon_allocate in{};
    in.size = sizeof in;
    in.self_index = static_cast<std::uint32_t>(self_index);
    in.group = host::abi_str(group);
    in.topic = host::abi_str(topic);
    in.clients = names.data();
    in.client_count = static_cast<std::uint32_t>(names.size());
    in.queue_count = static_cast<std::uint32_t>(refs.size());
    in.queues = refs.data();
    in.stride = sizeof(tenon_queue_ref);
    std::vector<std::uint32_t> indexes(refs.size());
    std::size_t n = 0;
    host::ErrorBuffer error;
    const tenon_status status =
        table_->allocate(table_.self, &in, indexes.data(), indexes.size(), &n, error.raw());
    if (status < 0) {
      return from_base(error.make_error(status, "allocate"), Errc::kInternal);
    }
    std::vector<Queue> out;
    for (std::size_t i = 0; i < std::min(n, indexes.size()); ++i) {
      if (indexes[i] >= queues.size()) {
        return make_error(Errc::kInternal, "allocator plug-in returned an index out of range");
      }
      out.push_back(queues[indexes[i]]);
    }
    return out;
  }

 private:
  PluginInstance instance_;
  host::Interface<tenon_allocator> table_;
};

class CallableAllocator final : public Allocator {
 public:
  CallableAllocator(Allocate allocate, const NameSpace& names)
      : allocate_(std::move(allocate)),
        names_(names) {}
  std::string_view wire_name() const noexcept override { return {}; }

  Result<std::vector<Queue>> allocate(std::string_view group,
                                      std::string_view topic,
                                      const std::vector<Queue>& queues,
                                      const std::vector<std::string>& clients,
                                      std::size_t self_index) override {
    std::vector<Queue> shown;
    for (const Queue& q : queues) {
      shown.push_back(names_.unwrap(q));
    }
    const std::string shown_group = names_.unwrap(group);
    const std::string shown_topic = names_.unwrap(topic);
    std::vector<Queue> out;
    try {
      out = allocate_({shown_group, shown_topic, shown, clients, self_index});
    } catch (const std::exception& e) {
      return make_error(Errc::kInvalidArgument, std::string("allocate threw: ") + e.what());
    } catch (...) {
      return make_error(Errc::kInvalidArgument, "allocate threw");
    }
    for (Queue& q : out) {
      if (std::find(shown.begin(), shown.end(), q) == shown.end()) {
        return make_error(Errc::kInvalidArgument, "allocate gave a queue that the topic has not");
      }
      q = names_.wrap(q);
    }
    return out;
  }

 private:
  const Allocate allocate_;
  const NameSpace& names_;
};

}  // namespace

std::unique_ptr<Allocator> allocator_of(Allocate allocate, const NameSpace& names) {
  return std::make_unique<CallableAllocator>(std::move(allocate), names);
}

std::vector<Queue> allocate_averagely(const std::vector<Queue>& queues,
                                      std::size_t client_count,
                                      std::size_t self_index) {
  const std::size_t n = queues.size();
  const std::size_t rest = n % client_count;
  const bool takes_one_more = self_index < rest;
  const std::size_t share = n <= client_count ? 1 : n / client_count + (takes_one_more ? 1 : 0);
  const std::size_t start =
      rest > 0 && takes_one_more ? self_index * share : self_index * share + rest;
  std::vector<Queue> out;
  for (std::size_t i = start; i < std::min(start + share, n); ++i) {
    out.push_back(queues[i]);
  }
  return out;
}

SelectorPlugin::SelectorPlugin(PluginInstance instance, host::Interface<tenon_selector> table)
    : instance_(std::move(instance)),
      table_(table) {}

SelectorPlugin::~SelectorPlugin() {
  instance_.host->deactivate();
}

void SelectorPlugin::report(const tenon_send_report& r) noexcept {
  if (table_->report != nullptr) {
    table_->report(table_.self, &r, sizeof r, 1);
  }
}

SelectorPlugin::QueueSet::QueueSet(std::shared_ptr<SelectorPlugin> plugin,
                                   TopicInfoPtr info,
                                   const std::vector<TopicInfo::PublishQueue>& queues,
                                   std::uint64_t generation)
    : plugin_(std::move(plugin)),
      info_(std::move(info)) {
  refs_.reserve(queues.size());
  for (const TopicInfo::PublishQueue& q : queues) {
    refs_.push_back(
        {host::abi_str(info_->brokers[q.broker].name), static_cast<std::uint32_t>(q.id), 0});
  }
  set_.size = sizeof set_;
  set_.count = static_cast<std::uint32_t>(refs_.size());
  set_.generation = generation;
  set_.topic = host::abi_str(info_->topic);
  set_.queues = refs_.data();
  set_.stride = sizeof(tenon_queue_ref);
  const auto& table = plugin_->table_;
  accepted_ = table->set_queues == nullptr || table->set_queues(table.self, &set_) >= 0;
}

SelectorPlugin::QueueSet::~QueueSet() {
  const auto& table = plugin_->table_;
  if (accepted_ && table->drop_queues != nullptr) {
    table->drop_queues(table.self, &set_);
  }
}

int SelectorPlugin::QueueSet::select(const tenon_select& how) const noexcept {
  const auto& table = plugin_->table_;
  return accepted_ ? table->select(table.self, &set_, &how) : -1;
}

Plugins::Plugins(const std::vector<std::string>& dirs)
    : dirs_(dirs) {}

host::PluginRegistry& Plugins::registry() {
  if (!registry_) {
    host::RegistryOptions options;
    for (const std::string& dir : dirs_) {
      options.search_path.emplace_back(dir);
    }
    options.side = kClientSide;
    options.host_name = "libtenon";
    registry_ = host::PluginRegistry::create(std::move(options));
  }
  return *registry_;
}

Result<PluginInstance> Plugins::make(const std::string& id,
                                     const std::string& options,
                                     Files files) {
  auto parsed = config::parse_toml(options, "options of " + id);
  if (parsed.has_error()) {
    return from_base(parsed.error(), Errc::kInvalidArgument);
  }
  if (files == Files::kLookAgain) {
    if (const auto found = registry().refresh(id); found.has_error()) {
      return from_base(found.error(), Errc::kNotFound);
    }
  }
  PluginInstance made;
  made.options = std::make_unique<const ConfigNode>(std::move(parsed).value());
  host::InstanceOptions how;
  how.options = made.options.get();
  auto instance = registry().create(id, how);
  if (instance.has_error()) {
    return from_base(instance.error(), Errc::kNotFound);
  }
  made.host = std::move(instance).value();
  if (auto r = made.host->init(); r.has_error()) {
    return from_base(r.error(), Errc::kInvalidArgument);
  }
  if (auto r = made.host->activate(); r.has_error()) {
    return from_base(r.error(), Errc::kInvalidArgument);
  }
  return made;
}

Result<std::shared_ptr<SelectorPlugin>> Plugins::selector(const std::string& id,
                                                          const std::string& options,
                                                          Files files) {
  const std::scoped_lock lock(mutex_);
  auto instance = make(id, options, files);
  if (!instance) {
    return std::move(instance).error();
  }
  auto table = instance->host->interface<tenon_selector>(kSelectorId);
  if (table.has_error()) {
    return from_base(table.error(), Errc::kNotFound);
  }
  return std::make_shared<SelectorPlugin>(std::move(*instance), table.value());
}

/// By the name in the descriptor: an instance would tell, but some cannot be made without options.
Result<std::string> Plugins::allocator_id(const std::string& wire_name) {
  for (const host::PluginInfo& info : registry().list()) {
    if (info.refused.empty() && info.name == wire_name &&
        std::find(info.interfaces.begin(), info.interfaces.end(), kAllocatorId) !=
            info.interfaces.end()) {
      return info.id;
    }
  }
  return make_error(Errc::kNotFound, "no allocator plug-in is called " + wire_name);
}

Result<std::unique_ptr<Allocator>> Plugins::allocator(const std::string& name,
                                                      const std::string& options,
                                                      Files files) {
  if (name == kBrokerAllocator) {
    if (!options.empty()) {
      return make_error(Errc::kInvalidArgument,
                        "the allocator BROKER has no options; set them in the broker's file");
    }
    return std::unique_ptr<Allocator>(std::make_unique<ByBroker>());
  }
  if (name.empty() || name == "AVG") {
    if (!options.empty()) {
      return make_error(Errc::kInvalidArgument, "the built-in allocator AVG has no options");
    }
    return std::unique_ptr<Allocator>(std::make_unique<Averagely>());
  }
  const std::scoped_lock lock(mutex_);
  Result<std::string> id = name;
  if (name.find_first_of("./") == std::string::npos) {
    id = allocator_id(name);
  }
  if (!id) {
    return std::move(id).error();
  }
  auto instance = make(*id, options, files);
  if (!instance) {
    return std::move(instance).error();
  }
  auto table = instance->host->interface<tenon_allocator>(kAllocatorId);
  if (table.has_error()) {
    return from_base(table.error(), Errc::kNotFound);
  }
  return std::unique_ptr<Allocator>(
      std::make_unique<PluginAllocator>(std::move(*instance), table.value()));
}

}  // namespace tenon::sdk

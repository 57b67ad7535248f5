#include "session.h"

#include "store_client.h"
#include "subject.h"

#include "tenon/host/starting_broker.h"
#include "tenon/host/thread_tag.h"

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <exception>
#include <latch>
#include <thread>
#include <vector>

#include <unistd.h>

namespace tenon::kit {
namespace {

constexpr std::size_t kThreads = 4;

std::unique_ptr<host::PluginRegistry> make_registry(const CheckOptions& options) {
  host::RegistryOptions how;
  how.side = TENON_SIDE_TEST_KIT;
  how.host_name = "tenon plugin check";
  how.insecure = options.insecure;
  how.on_leftovers = note_leftovers;
  return host::PluginRegistry::create(std::move(how));
}

}  // namespace

std::string status_text(tenon_status status) {
  static constexpr std::array kSuccesses{"OK", "PENDING", "MORE", "UNCHANGED"};
  if (status < 0) {
    return fmt::format("{} ({})", status, to_string(static_cast<Errc>(status)));
  }
  const auto index = static_cast<std::size_t>(status);
  return index < kSuccesses.size() ? kSuccesses[index] : std::to_string(status);
}

Session::Session(const CheckOptions& asked,
                 const host::PluginInfo& info,
                 std::filesystem::path directory,
                 int parent)
    : options(asked),
      plugin(info),
      scratch(std::move(directory)),
      registry(make_registry(asked)),
      parent_(parent) {}

void Session::rule(std::string_view text) const {
  require_no_failure(*this);
  notify_parent(Note::kRule, text);
}

void Session::notify_parent(Note note, std::string_view text) const {
  std::string record(1, static_cast<char>(note));
  record.append(text.substr(0, 2000));  // one atomic write to a pipe
  std::erase(record, '\0');
  while (::write(parent_, record.c_str(), record.size() + 1) < 0 && errno == EINTR) {
  }
}

tenon_status Session::attempt(std::string_view function,
                              const std::function<tenon_status(tenon_error*)>& call) const {
  calling(function);
  host::ErrorBuffer error;
  const tenon_status status = call(error.raw());
  require(status >= 0 || error.raw()->buf[0] != '\0',
          "{} failed with {} and did not say why; use tenon_fail()",
          function,
          status_text(status));
  require(status != TENON_INTERNAL,
          "{} failed: {}; reject bad input with TENON_INVALID",
          function,
          error.raw()->buf);
  return status;
}

tenon_status Session::succeed(std::string_view function,
                              const std::function<tenon_status(tenon_error*)>& call) const {
  calling(function);
  host::ErrorBuffer error;
  const tenon_status status = call(error.raw());
  require(status >= 0, "{} failed with {}: {}", function, status_text(status), error.raw()->buf);
  return status;
}

void Session::expect(std::string_view function,
                     tenon_status wanted,
                     const std::function<tenon_status()>& call) const {
  calling(function);
  const tenon_status status = call();
  require(status == wanted,
          "{} returned {}, not {}",
          function,
          status_text(status),
          status_text(wanted));
}

void Session::concurrently(std::string_view function,
                           std::uint32_t tags,
                           const std::function<void()>& work) const {
  calling(function);
  std::array<std::exception_ptr, kThreads> problems{};
  std::latch together(kThreads);
  {
    std::vector<std::jthread> threads;
    for (std::exception_ptr& problem : problems) {
      threads.emplace_back([&, slot = &problem] {
        const host::ThreadTag tag(tags);
        together.arrive_and_wait();
        try {
          work();
        } catch (...) {
          *slot = std::current_exception();
        }
      });
    }
  }
  for (const std::exception_ptr& problem : problems) {
    if (problem) {
      std::rethrow_exception(problem);
    }
  }
}

void Session::await(std::string_view what, const std::function<bool()>& done) const {
  using namespace std::chrono_literals;
  const auto deadline = std::chrono::steady_clock::now() + options.timeout;
  while (!done()) {
    require(std::chrono::steady_clock::now() < deadline,
            "{} did not happen within {} ms",
            what,
            options.timeout.count());
    calling("");  // the parent must not take the wait for a hang
    std::this_thread::sleep_for(2ms);
  }
}

bool Session::offers(std::string_view iid) const {
  return std::ranges::count(plugin.interfaces, iid) > 0;
}

std::unique_ptr<host::Instance> Session::create(host::InstanceOptions how) const {
  if (how.options == nullptr) {
    how.options = &options.options;
  }
  if (offers(TENON_SERVICE_IID)) {
    static host::StartingBroker broker;
    how.broker_access = &broker;
  }
  if (how.storage_events == nullptr &&
      (offers(TENON_STORAGE_IID) || offers(TENON_STORAGE_WRAPPER_IID))) {
    static StoreEvents events;
    how.storage_events = &events;
  }
  if (how.replication_events == nullptr && offers(TENON_REPLICATION_IID)) {
    static UnheardReplication events;
    how.replication_events = &events;
  }
  how.store_root = scratch;
  how.private_dir = scratch / "private";
  how.temp_dir = scratch / "temp";
  how.shutdown_timeout = options.timeout / 4;
  std::filesystem::create_directories(how.temp_dir);
  calling("create");
  return must(registry->create(plugin.id, how));
}

}  // namespace tenon::kit

#include "site.h"

#include "tenon/base/file.h"
#include "tenon/base/host_port.h"
#include "tenon/config/printer.h"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstring>
#include <exception>
#include <fstream>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace tenon::kit {
namespace {

/// Nothing is rejected because the machine is slow or its disk is full, and segments expire only on
/// request, but then at once.
constexpr const char* kPatientBroker = R"(
[send]
page_cache_busy_ms = 60000
sync_flush_timeout_ms = 60000
sync_flush = {}
[threads]
io_threads = 1
fast_failure = false
[retention]
file_reserved_hours = 0
keep_unconsumed = false
waiting_reserved_hours = 0
delete_when = ""
round_ms = 100
clean_forcibly = false
disk_clean_pct = 100
disk_force_pct = 100
disk_full_pct = 100
[log]
level = "warn"
)";

std::filesystem::path beside_the_tool(const char* program) {
  std::error_code error;
  return std::filesystem::read_symlink("/proc/self/exe", error).parent_path() / program;
}

std::string last_lines(const std::filesystem::path& file, int count) {
  const auto read = read_whole_file(file);
  const std::string text = read.has_value() ? read.value() : "";
  std::size_t begin = text.size();
  for (int ends = 0; begin > 0 && (text[begin - 1] != '\n' || ++ends <= count); --begin) {
  }
  return text.substr(begin, text.size() - begin - (text.ends_with('\n') ? 1 : 0));
}

}  // namespace

Problem Site::absence() {
  for (const char* program : {"tenon-broker", "tenon-namesrv"}) {
    if (::access(beside_the_tool(program).c_str(), X_OK) != 0) {
      return fmt::format("it needs {}", beside_the_tool(program).string());
    }
  }
  return {};
}

Site::Site(const Session& of, std::function<std::string(const Ports&, int node)> tables)
    : session(of),
      tables_(std::move(tables)),
      pool_(must(net::IoPool::start({}))),
      rpc_(net::RpcClient::create(*pool_, {})) {
  // A broker takes a path only if the file has one plug-in.
  std::filesystem::create_symlink(session.options.file,
                                  session.scratch / (session.plugin.id + ".tenon.so"));
  spawn(0,
        "tenon-namesrv",
        fmt::format("[namesrv]\nlisten_host = \"{}\"\nlisten_port = {}\nkv_config_path = {}\n"
                    "[log]\nlevel = \"error\"\n",
                    kNodeHost,
                    ports.name_server(),
                    config::quote_toml(path_of(0, ".json").string())));
}

Site::~Site() {
  for (int node = kNodesMax; node >= 0; --node) {
    kill(node);
  }
  for (int node = 1; node <= kNodesMax && std::uncaught_exceptions() > 0; ++node) {
    if (const std::string lines = last_lines(path_of(node, ".log"), 10); !lines.empty()) {
      std::fputs(fmt::format("the log of broker {} ends with:\n{}\n", node, lines).c_str(), stderr);
    }
  }
  rpc_->stop();
  pool_->stop();
}

std::filesystem::path Site::path_of(int node, std::string_view suffix) const {
  return session.scratch / fmt::format("node-{}{}", node, suffix);
}

void Site::spawn(int node, const char* program, const std::string& config) {
  const std::filesystem::path file = beside_the_tool(program);
  const std::filesystem::path toml = path_of(node, ".toml");
  const std::filesystem::path log = path_of(node, ".log");
  require(static_cast<bool>(std::ofstream(toml) << config << std::flush),
          "the kit cannot write {}",
          toml.string());
  const ::pid_t kit = ::getpid();
  const ::pid_t child = ::fork();
  if (child == 0) {
    const int output = ::open(log.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    ::dup2(output, STDOUT_FILENO);
    ::dup2(output, STDERR_FILENO);
    if (::prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && ::getppid() == kit) {
      ::execl(file.c_str(), program, "-c", toml.c_str(), static_cast<char*>(nullptr));
    }
    ::_exit(1);
  }
  require(child > 0, "the kit cannot start {}", program);
  processes_.at(static_cast<std::size_t>(node)) = child;
}

void Site::launch(int node, int id) {
  settle([this] {
    const int fd = connected_socket(ports.name_server());
    return fd >= 0 && ::close(fd) == 0 ? "" : "the name server has not started";
  });
  const bool lone = !session.offers(TENON_REPLICATION_IID);
  spawn(node,
        "tenon-broker",
        fmt::format("[broker]\nname = \"{0}\"\nid = {1}\nlisten_host = \"{2}\"\nport = {3}\n"
                    "broker_ip1 = \"{2}\"\nbroker_ip2 = \"{4}\"\nfast_port = false\n"
                    "namesrv = [\"{2}:{5}\"]\nstore_root = {6}\n[plugins]\ninsecure = {7}\n"
                    "search_path = [{8}]\n",
                    kBrokerName,
                    id,
                    kNodeHost,
                    ports.clients(node),
                    kRelayHost,
                    ports.name_server(),
                    config::quote_toml(path_of(node, "").string()),
                    session.options.insecure,
                    config::quote_toml(session.scratch.string())) +
            fmt::format(fmt::runtime(kPatientBroker), lone) + tables_(ports, node));
}

NodeStatus Site::await_start(int node) {
  NodeStatus now;
  settle([&] {
    now = status(node);
    return now.responds ? "" : fmt::format("broker {} has not started", node);
  });
  return now;
}

void Site::kill(int node) {
  if (const ::pid_t pid = std::exchange(processes_.at(static_cast<std::size_t>(node)), 0)) {
    ::kill(pid, SIGKILL);
    while (::waitpid(pid, nullptr, 0) < 0 && errno == EINTR) {
    }
  }
}

void Site::erase_store(int node) const {
  std::filesystem::remove_all(path_of(node, ""));
}

void Site::require_all_running() {
  for (int node = 0; node <= kNodesMax; ++node) {
    int how = 0;
    if (runs(node) && ::waitpid(process(node), &how, WNOHANG) > 0) {
      processes_.at(static_cast<std::size_t>(node)) = 0;
      const std::string who = node == 0 ? "the name server" : fmt::format("broker {}", node);
      require(!WIFSIGNALED(how), "{} crashed: {}", who, ::strsignal(WTERMSIG(how)));
      throw Violation(fmt::format("{} exited: {}", who, last_lines(path_of(node, ".log"), 1)));
    }
  }
}

void Site::settle(const std::function<Problem()>& look) {
  using namespace std::chrono_literals;
  const auto begin = std::chrono::steady_clock::now();
  for (;;) {
    session.calling("the kit");
    const Problem problem = look();
    require_all_running();
    if (problem.empty()) {
      return;
    }
    const auto waited = std::chrono::steady_clock::now() - begin;
    require(waited < session.options.timeout,
            "{} (waited {} ms)",
            problem,
            session.options.timeout.count());
    std::this_thread::sleep_for(std::min<std::chrono::nanoseconds>(20ms + waited / 8, 1s));
  }
}

ops::Cluster Site::client(int node) {
  return {*this, {{kBrokerName, fmt::format("{}:{}", kNodeHost, ports.clients(node))}}};
}

ops::Result<proto::Command> Site::call(int node, ops::Request request) {
  return client(node).call(kBrokerName, std::move(request));
}

NodeStatus Site::status(int node) {
  const auto json = client(node).call_json(kBrokerName, {proto::RequestCode::kGetRoleStatus});
  if (json.has_error()) {
    return {};
  }
  const proto::JsonNode root = json.value().root();
  const auto address = HostPort::parse(root["ha_address"].string());
  NodeStatus out{.responds = root["plugin"].string().empty() || root["ha_address"].present(),
                 .master = root["role"].string() == "master",
                 .epoch = root["epoch"].integer().value_or(0),
                 .min = static_cast<std::uint64_t>(root["log"]["min"].integer().value_or(0)),
                 .end = static_cast<std::uint64_t>(root["log"]["end"].integer().value_or(0)),
                 .replication_port = address ? address->port : std::uint16_t{0}};
  for (std::size_t i = 0; i < root["peers"].size(); ++i) {
    if (const proto::JsonNode peer = root["peers"].at(i); peer["master"].boolean() == true) {
      out.state = root["reported_state"].string();
      out.verdict = peer["state"].string();
    }
  }
  return out;
}

ops::Result<proto::Command> Site::call(const ops::Broker& broker, proto::Command request) {
  using namespace std::chrono_literals;
  session.calling("the kit");
  // Longer than a send waits for a replica.
  TENON_TRY(auto response,
            rpc_->call_blocking(broker.address, std::move(request), session.options.timeout + 5s));
  return response;
}

ops::Result<std::optional<proto::TopicRoute>> Site::route(const std::string& /*topic*/) {
  return Error{Errc::kUnsupported, "the kit asks no name server"};
}

ops::Result<> Site::delete_route(const proto::KvTable& /*fields*/) {
  return Error{Errc::kUnsupported, "the kit asks no name server"};
}

std::string plugin_table(const Session& session, std::string_view slot, const ConfigNode& options) {
  return fmt::format("[{0}]\nplugin = {1}\n[{0}.options]\n{2}\n",
                     slot,
                     config::quote_toml(session.plugin.id),
                     config::to_toml(options));
}

}  // namespace tenon::kit

// A service: tells each TCP client in one line whether the broker is ready, as a load balancer's
// agent check expects it.
#include <cerrno>
#include <cstdint>
#include <string>
#include <string_view>
#include <system_error>
#include <tenon/plugin.hpp>

#include <arpa/inet.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

namespace plugin = tenon::plugin;

class Service {
 public:
  static constexpr plugin::About kAbout{.id = "org.example.template",
                                        .version = "1.0.0",
                                        .doc = "says up or down on a TCP port",
                                        .flags = TENON_PLUGIN_REPLACEABLE};
  static constexpr tenon_config_key kKeys[] = {
      plugin::key(
          "host", TENON_TYPE_STRING, "127.0.0.1", "IPv4 address to listen on", TENON_KEY_PER_NODE),
      plugin::key("port", TENON_TYPE_INT, "0", "port to listen on; 0: any", TENON_KEY_PER_NODE)};
  using Interfaces = plugin::Offers<plugin::Service>;

  // Checks the options and opens nothing: `tenon config check` runs this beside a live broker.
  explicit Service(plugin::Host& host)
      : host_(host),
        ip_(host.config().get("host", "127.0.0.1")) {
    host.take(broker_, TENON_HOST_BROKER_IID);
    address_.sin_family = AF_INET;
    address_.sin_port = htons(host.config().get("port", std::uint16_t{0}));
    if (inet_pton(AF_INET, ip_.c_str(), &address_.sin_addr) != 1) {
      host.config().reject("host", "must be an IPv4 address");
    }
  }

  void activate() {
    const tenon_task task = [](void* self, std::uint64_t) noexcept {
      static_cast<const Service*>(self)->serve();
    };
    if (!open_port() ||
        host_.exec.thread(host_.ctx(), plugin::str("agent"), task, this, 0, &thread_) < 0) {
      const int error = errno;
      close(listener_);
      throw plugin::Failure(
          TENON_IO,
          "cannot listen on " + url() + ": " + std::generic_category().message(error),
          error);
    }
  }

  void deactivate() {
    shutdown(listener_, SHUT_RDWR);  // ends accept()
    host_.exec.join(host_.ctx(), thread_);
    close(listener_);
  }

  void endpoints(const tenon_sink* out) const {
    const std::string where = url();
    const tenon_kv pair{plugin::str("agent"), plugin::str(where)};
    out->put(out->ctx, &pair, 1);
  }

 private:
  void serve() const noexcept {
    for (;;) {
      const int client = accept4(listener_, nullptr, nullptr, SOCK_CLOEXEC);
      if (client >= 0) {
        const std::string_view line = broker_.ready(host_.ctx(), nullptr) < 0 ? "down\n" : "up\n";
        send(client, line.data(), line.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
        close(client);
      } else if (errno == EINVAL) {
        return;
      } else {
        poll(nullptr, 0, 100);  // out of descriptors, for example
      }
    }
  }

  bool open_port() {
    const int on = 1;
    auto* const address = reinterpret_cast<sockaddr*>(&address_);
    socklen_t bytes = sizeof address_;
    listener_ = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    return listener_ >= 0 && setsockopt(listener_, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) == 0 &&
           bind(listener_, address, bytes) == 0 && listen(listener_, SOMAXCONN) == 0 &&
           getsockname(listener_, address, &bytes) == 0;
  }

  std::string url() const {
    return "tcp://" + ip_ + ":" + std::to_string(ntohs(address_.sin_port));
  }

  plugin::Host& host_;
  tenon_host_broker broker_{};
  std::string ip_;
  sockaddr_in address_{};
  int listener_ = -1;
  std::uint64_t thread_ = 0;
};

TENON_PLUGINS(Service);

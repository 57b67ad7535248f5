// The network between the replication ports of a broker group, which the kit can cut.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <mutex>
#include <string>
#include <thread>

namespace tenon::kit {

/// Passes connections to ports of kRelayHost on to the same ports of kNodeHost. Thread: any.
class Relay {
 public:
  Relay();
  ~Relay();

  /// Does nothing if the port is taken, as by a plug-in that listens on all addresses.
  void open(std::uint16_t port);
  /// Once so many more bytes have passed, all links fall silent. Nothing is closed.
  void cut_after(std::uint64_t bytes);
  bool is_cut() const;
  /// Closes the connections, with what they have not delivered, and lets new ones work.
  void restore();
  bool was_used() const;

 private:
  struct End {
    int fd = -1;
    std::string unsent{};
  };
  struct Connection {
    End ends[2]{};
  };

  void run(const std::stop_token& stop);
  void accept_on(int listener, std::uint16_t port);
  /// @return false when the connection has ended
  bool pass(End& from, End& to);
  static void close(const Connection& connection);

  mutable std::mutex mutex_{};
  std::map<std::uint16_t, int> listeners_{};
  std::list<Connection> connections_{};
  std::uint64_t allowance_ = UINT64_MAX;
  bool used_ = false;
  std::jthread thread_{};
};

}  // namespace tenon::kit

// Sends messages to the brokers of a site, remembers each response, and holds a broker to them.
#pragma once

#include "site.h"

#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <string>
#include <tuple>
#include <vector>

namespace tenon::kit {

struct Sending {
  std::string topic = "Checked";
  std::size_t bytes = 100;  ///< of each body
  int count = 1;            ///< above 1: a batch
  bool needs_copy = true;   ///< false: it may reach no replica, and so is promised nothing
};

/// Thread: the child's main one; try_send() any.
class Ledger {
 public:
  explicit Ledger(Site& site)
      : site_(site) {}

  void create_topic(int node, const std::string& topic);
  /// Its messages must never be served again.
  void delete_topic(int node, const std::string& topic);

  /// To the topic's queues in turn. @return why it got no SEND_OK, or was not stored if it needs no copy
  Problem try_send(int node, const Sending& what);
  /// Each time until try_send() succeeds.
  void send(int node, const Sending& what, int times = 1);
  std::size_t acknowledged() const;

  /// Reads all queues. Each acknowledged message that has not expired is where its response said,
  /// each message is one that was sent, none is there twice, and no offset is left out.
  Problem audit(int node);
  /// Both pass the audit, and have the same message at each offset.
  Problem compare(int replica, int master);

 private:
  /// Topic, queue and offset.
  using Place = std::tuple<std::string, std::int32_t, std::int64_t>;
  struct Sent {
    std::string topic{};
    std::int32_t queue = 0;
    std::size_t bytes = 0;
    bool acknowledged = false;
    bool deleted = false;
    std::int64_t offset = 0;  ///< if acknowledged
    std::uint64_t phys = 0;   ///< if acknowledged; of the first message of its batch
  };
  struct Served {
    std::size_t number = 0;
    std::uint64_t phys = 0;
  };
  struct Contents {
    std::map<Place, Served> messages{};
    std::map<std::pair<std::string, std::int32_t>, std::int64_t> ends{};  ///< of the queues
    std::uint64_t min = 0;                                                ///< of the log
  };

  Problem read(int node, const std::string& topic, Contents& out);
  Problem audit(int node, Contents& out);

  Site& site_;
  std::set<std::string> topics_{};
  mutable std::mutex mutex_{};  ///< for what follows
  std::vector<Sent> sent_{};    ///< by number
  std::int32_t sends_ = 0;
};

}  // namespace tenon::kit

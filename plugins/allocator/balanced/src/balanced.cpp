// tenon.allocator.balanced: rendezvous hashing with bounded loads.
//
// Each queue ranks the members by a hash of both names, and goes to the best one that has room.
// The topic is part of the hash, so small topics land on different members. A member that comes or
// goes does not change the order of the others, so most queues stay where they are.
//
// Brokers and clients of different releases must agree on the result. Any change to it therefore
// needs a new wire name.
#include "tenon/plugin.hpp"

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

namespace {

namespace plugin = tenon::plugin;

/// The finaliser of SplitMix64: each bit of the input changes half of the output.
constexpr std::uint64_t mix(std::uint64_t x) noexcept {
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

/// Unlike std::hash, it is the same on every machine.
std::uint64_t hash_name(tenon_str name, std::uint64_t seed = 0) noexcept {
  std::uint64_t hash = mix(seed + name.len);
  for (const char c : plugin::text(name)) {
    hash = mix(hash ^ static_cast<unsigned char>(c));
  }
  return hash;
}

/// Hands out the queues of one topic, so that the shares differ by at most one.
class Shares {
 public:
  Shares(std::span<const tenon_str> clients, std::size_t queue_count)
      : even_(queue_count / clients.size()),
        spare_(queue_count % clients.size()) {
    for (const tenon_str client : clients) {
      members_.push_back({.hash = hash_name(client)});
    }
  }

  /// Call it once for each queue; so long, some member has room. @return the index of the owner
  std::size_t place(std::uint64_t queue_hash) noexcept {
    const std::size_t room = spare_ > 0 ? even_ + 1 : even_;
    std::size_t owner = 0;
    std::uint64_t best = 0;
    for (std::size_t i = 0; i < members_.size(); ++i) {
      const std::uint64_t score = mix(queue_hash ^ members_[i].hash);
      if (members_[i].queues < room && score >= best) {
        owner = i;
        best = score;
      }
    }
    if (++members_[owner].queues > even_) {
      --spare_;
    }
    return owner;
  }

 private:
  struct Member {
    std::uint64_t hash = 0;
    std::size_t queues = 0;
  };

  const std::size_t even_;  ///< every member gets so many
  std::size_t spare_;       ///< so many members may still get one more
  std::vector<Member> members_{};
};

struct Balanced {
  static constexpr const char* kWireName = "BALANCED";
  static constexpr plugin::About kAbout{
      .id = "tenon.allocator.balanced",
      .version = TENON_VERSION,
      .name = kWireName,
      .vendor = "Tenon",
      .doc = "spreads the queues of many topics, and moves few when members change"};
  using Interfaces = plugin::Offers<plugin::QueueAllocator>;

  explicit Balanced(plugin::Host& /*host*/) {}

  tenon_status allocate(const tenon_allocate* in,
                        std::uint32_t* out,
                        std::size_t cap,
                        std::size_t* n,
                        tenon_error* err) const {
    *n = 0;
    if (in->client_count == 0) {
      return plugin::fail(err, TENON_INVALID, "the consumer group has no members");
    }
    if (cap < in->queue_count) {
      return plugin::fail(err, TENON_SMALL_BUFFER, "the result needs room for every queue");
    }
    // Every member works out the whole assignment, and keeps its own part.
    Shares shares({in->clients, in->client_count}, in->queue_count);
    const std::uint64_t topic = hash_name(in->topic, hash_name(in->group));
    const plugin::Strided<const tenon_queue_ref> queues(in->queues, in->stride, in->queue_count);
    for (std::uint32_t i = 0; i < in->queue_count; ++i) {
      const std::uint64_t queue = mix(hash_name(queues[i].broker, topic) + queues[i].queue_id);
      if (shares.place(queue) == in->self_index) {
        out[(*n)++] = i;
      }
    }
    return TENON_OK;
  }
};

}  // namespace

TENON_PLUGINS(Balanced);

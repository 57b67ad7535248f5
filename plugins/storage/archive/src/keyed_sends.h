// Sends to compacted topics: each message needs a key, and with the attribute queue.choice that key
// chooses its queue.
#pragma once

#include "context.h"

#include <cstdint>
#include <map>
#include <mutex>
#include <span>
#include <string>
#include <string_view>

namespace tenon::archive {

void declare_queue_choice(const tenon_host_feature& broker);
/// Lets the key choose in a new compacted topic where it can, and keeps the keys of the others in
/// their queues. The arguments are those of tenon_feature.amend_attributes.
void amend_queue_choice(const tenon_attribute_change& topic,
                        std::span<const tenon_kv> changes,
                        const tenon_sink& out);
/// Rejects what would move a key to another queue.
Result<> check_queue_choice(const tenon_attribute_change& change);

/// Thread: any.
class KeyedSends {
 public:
  /// Names the queue of each message of a batch in its inner_phys.
  /// @return the queue of the first message; kInvalid
  Result<std::uint32_t> place(feature::Broker& broker, const tenon_record& send);

 private:
  /// Among how many queues the key chooses; 0 if the producer does.
  std::uint32_t queues_of(feature::Broker& broker, std::string_view topic);

  std::mutex mutex_{};
  std::uint64_t config_version_ = 0;
  std::map<std::string, std::uint32_t, std::less<>> queues_{};
};

}  // namespace tenon::archive

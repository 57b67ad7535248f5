// What a message asks for by its properties and cannot get. Such a send is refused, so that no
// response promises a delay, a transaction or an LMQ in vain.
#pragma once

#include "log/log.h"
#include "requests/send_check.h"

#include "tenon/proto/properties.h"

#include <cstddef>
#include <optional>
#include <span>
#include <string_view>

namespace tenon::broker {

/// Creates the LMQs that a single message names, so that it has its place also if it waits first.
std::optional<Refusal> reserve_lmqs(const Log& log,
                                    std::string_view topic,
                                    std::string_view properties);

/// Whether a name begins as those do that check_batch_wishes() looks for. Most batches have none, and
/// so need not be parsed.
constexpr bool may_have_wish(std::string_view properties) noexcept {
  while (properties.size() > 2) {
    const auto begins = [&](char first, char second) {
      return properties[0] == first && properties[1] == second;
    };
    if (begins('D', 'E') || begins('T', 'I') || begins('T', 'R') || begins('I', 'N')) {
      return true;
    }
    const std::size_t end = properties.find(proto::kPropertySeparator);
    if (end == std::string_view::npos) {
      return false;
    }
    properties.remove_prefix(end + 1);
  }
  return false;
}

/// A batch goes straight into the queues of its topic. @param shared  the properties of the request
std::optional<Refusal> check_batch_wishes(const Clock& clock,
                                          std::string_view shared,
                                          std::span<const std::byte> body);

}  // namespace tenon::broker

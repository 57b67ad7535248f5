// Acknowledgements and changes of the invisible time, repeated until a master has responded.
#pragma once

#include "tenon/sdk/pop_consumer.h"

#include <chrono>
#include <span>
#include <string_view>

namespace tenon::sdk::detail {

inline constexpr std::chrono::milliseconds kInvisibleMax = std::chrono::hours(12);

/// Whether the same request may succeed soon, at this broker or at its next master.
bool is_retriable(const Error& error) noexcept;

// As PopConsumer's. They block.
Result<void> acknowledge(ClientCore& client,
                         std::string_view group,
                         std::span<const Delivery> deliveries);
Result<void> change_invisible(ClientCore& client,
                              std::string_view group,
                              Delivery& delivery,
                              std::chrono::milliseconds invisible);

}  // namespace tenon::sdk::detail

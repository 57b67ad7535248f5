// Keeps the windows in step with the broker's topics, queues and committed offsets.
#pragma once

#include "core.h"

#include <cstdint>

namespace tenon::pop {

/// An administrator's change; see tenon_change.
struct TableChange {
  std::uint32_t kind = 0;
  Place place{};
  std::int64_t offset = 0;

  bool concerns(const Window& window) const;
};

/// After a replay. The journal wins over the table of offsets, which may be older or newer, unless
/// somebody has consumed beyond all that a window has ever delivered.
/// @param journal_phys  of the journal's last record
void reconcile(Core& core, std::uint64_t journal_phys);
/// Settles what has expired. Retires the window if it is idle, has lost its queue, or is pulled.
void sweep(Core& core, Window& window);
/// Finds the window for a request, or returns null. Pull consumers may have gone on during a long
/// pause, before the sweeper has come by. @param first  false if the request has waited here
Window* current_window(Core& core, const Place& place, bool first);
/// @return whether it has changed a window
bool apply_change(Core& core, const TableChange& change);

}  // namespace tenon::pop

// Which memory the servers keep, and which they give back.
#pragma once

#include <cstddef>

namespace tenon::app {

/// Few arenas, early return of freed memory. Call first in main: threads that exist already keep
/// their arena.
void tune_allocator();

/// Gives back what start-up and recovery have used and freed.
void trim_memory();

/// Keeps code and constants of the program and of the libraries loaded so far in memory. Trap: a growing
/// log drives them out of the page cache like any file, and a thread that takes a rare path then waits
/// for a disk that is busy with the log, 100 ms and more. Thread: any, while nothing is being unloaded.
/// @return bytes that the system refused to lock (ulimit -l)
std::size_t lock_code();

}  // namespace tenon::app

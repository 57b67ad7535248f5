// Divides the commit log into Raft entries. All it knows of a record is its length and magic.
#pragma once

#include "entry_index.h"
#include "environment.h"
#include "message.h"

#include <cstdint>
#include <functional>
#include <string>

namespace tenon::raft {

/// The next entry in [start, limit): a filler, or records up to the first offset after
/// `target_bytes` for which `may_end_at` holds.
Entry next_log_entry(Log& log,
                     std::uint64_t start,
                     std::uint64_t limit,
                     std::uint64_t target_bytes,
                     const std::function<bool(std::uint64_t)>& may_end_at);

/// The eight bytes with which a filler begins. The rest of it means nothing.
std::string filler_head(std::uint32_t length);

/// Whether the bytes of an entry are there and match their checksum. Thread: any.
bool is_intact(Log& log, Files& files, const StoredEntry& entry);

}  // namespace tenon::raft

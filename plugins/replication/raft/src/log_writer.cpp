#include "log_writer.h"

#include "log_entries.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <utility>

namespace tenon::raft {

void LogWriter::write_entries(const shim::Ready& ready) {
  if (const std::uint64_t first = ready.entries.first->index; first <= node_.index.last()) {
    node_.env.broker.log(
        TENON_LOG_INFO,
        fmt::format(
            "the leader replaces the uncommitted entries {} to {}", first, node_.index.last()));
    sync_everything();
    node_.env.workers.drain(Workers::kRead);
    save_acknowledged({node_.index.at(first - 1).term, first - 1});
    node_.index.cut(first - 1);
    cut_log();
  }
  if (node_.has_lost_entries() && node_.env.log.bounds().end > node_.index.end()) {
    node_.env.log.truncate(node_.index.end());  // kept until a leader has something in its place
  }
  ++writes_;
  for (const Entry& entry : ready.entries) {
    const auto found = bodies_.find({entry.index, entry.term});
    const bool received = found != bodies_.end();  // a leader's own records are in its log already
    const std::string_view body = received ? found->second.view : std::string_view();
    if (received && entry.kind == Kind::kData) {
      node_.env.log.append(entry.start, body, 0);
    } else if (received && entry.kind == Kind::kFiller) {
      const std::string head = filler_head(entry.length);
      node_.env.log.append(
          entry.start, head, entry.length - static_cast<std::uint32_t>(head.size()));
    }
    node_.index.append(entry, body);
  }
  node_.env.log.request_flush(node_.index.end());
}

/// Removes the bytes that no entry describes. Nobody was told of them.
void LogWriter::cut_log() {
  if (node_.state.group != 0 && !node_.has_lost_entries() &&
      node_.env.log.bounds().end > node_.index.end()) {
    node_.env.log.truncate(node_.index.end());
  }
}

void LogWriter::begin_batch(std::uint64_t number) {
  if (ready_batches_.empty() || ready_batches_.back().writes != writes_) {
    ready_batches_.push_back({.writes = writes_, .messages = {}});
  }
  ready_batches_.back().number = number;
}

std::vector<Message> LogWriter::complete_batch() {
  TENON_CHECK(has_synced_batch(), "a response leaves before its entries are synced");
  ReadyBatch batch = std::move(ready_batches_.front());
  ready_batches_.pop_front();
  node_.library->persisted(batch.number);
  return std::move(batch.messages);
}

void LogWriter::start_sync() {
  if (syncing_ || synced_ == writes_) {
    return;
  }
  TENON_CHECK(synced_ < writes_, "more writes are synced than were made");
  syncing_ = true;
  sync_began_ = node_.now;
  node_.env.workers.offload(
      Workers::kSync,
      [this, names = node_.index.take_dirty(), end = node_.index.end()] {
        for (const std::string& name : names) {
          if (node_.keeps(Rule::kSyncIndex)) {
            node_.env.files.sync(name);
          }
        }
        node_.env.log.flush(end);
      },
      [this, writes = writes_, synced = node_.last_entry_id()] {
        TENON_CHECK(syncing_, "a sync ends that has not begun");
        syncing_ = false;
        if (writes > synced_) {
          synced_ = writes;
          write_acknowledged(synced);
        }
      });
}

void LogWriter::sync_everything() {
  node_.env.workers.drain(Workers::kSync);
  for (const std::string& name : node_.index.take_dirty()) {
    node_.env.files.sync(name);
  }
  node_.env.log.flush(node_.index.end());
  synced_ = writes_;
  write_acknowledged(node_.last_entry_id());
}

bool LogWriter::load_acknowledged() {
  // A release that writes format 1 does not keep the file up to date.
  const auto acknowledged =
      node_.state.format == 1 ? std::nullopt : Acknowledged::load(node_.env.files);
  acknowledged_ =
      acknowledged.value_or(Acknowledged{{node_.state.term, EntryId::kUnknown}, UINT64_MAX});
  if (!acknowledged) {
    node_.env.files.create(Acknowledged::kFile, std::string(acknowledged_.encode().size(), '\0'));
  }
  return acknowledged.has_value();
}

/// After the entries are synced and before anybody hears of it.
void LogWriter::write_acknowledged(EntryId synced) {
  acknowledged_ = {synced, node_.index.start()};
  node_.env.files.write(Acknowledged::kFile, 0, acknowledged_.encode());
  node_.unsynced_copies = true;
}

/// Before entries are given up on purpose, or a crash would make that look like damage.
void LogWriter::save_acknowledged(EntryId synced) {
  write_acknowledged(synced);
  node_.env.files.sync(Acknowledged::kFile);
}

}  // namespace tenon::raft

#include "sender.h"

#include "buffers.h"
#include "codec.h"

#include "tenon/abi/host.h"
#include "tenon/base/check.h"

#include <fmt/format.h>

#include <memory>
#include <utility>

namespace tenon::raft {

namespace {

/// The bytes of the entries in a row. On failure, the entry that could not be read.
struct Payload {
  Bytes bytes;
  std::optional<Entry> failed;
};

Payload load_payload(const Environment& env, const std::vector<StoredEntry>& entries, bool verify) {
  std::size_t room = 0;
  for (const StoredEntry& entry : entries) {
    room += entry.payload_bytes();
  }
  const std::shared_ptr<char[]> buffer = payload_buffers().take(room);
  std::size_t filled = 0;
  const auto add = [&](std::string_view bytes) {
    filled += bytes.copy(buffer.get() + filled, room - filled);
  };
  for (const StoredEntry& entry : entries) {
    bool good = entry.payload_bytes() == 0;
    if (entry.kind == Kind::kData) {
      env.log.read(entry.start, entry.length, [&](std::string_view bytes) {
        add(bytes);
        good = !verify || crc_of(bytes) == entry.crc;
      });
    } else if (const auto body = good ? std::nullopt : entry.read_body(env.files)) {
      add(*body);
      good = true;
    }
    if (!good) {
      return {{}, entry};
    }
  }
  return {{buffer, {buffer.get(), filled}}, std::nullopt};
}

}  // namespace

bool Sender::is_busy(NodeId to) const {
  return peers_.of(to).loading != 0 || node_.env.network.backlog(to) > node_.settings.entry_bytes;
}

void Sender::send(Message m) {
  if (!m.is_bulk()) {
    transmit(m);
  } else if (m.term != node_.led_term && node_.keeps(Rule::kDropAppendsOfLostTerm)) {
    return;  // its bytes may have been cut
  } else if (m.type == Type::kBase) {
    send_base(std::move(m));
  } else {
    send_bulk(std::move(m));
  }
}

void Sender::send_bulk(Message m) {
  Peer& target = peers_[m.to];
  if (node_.keeps(Rule::kSendOnce) && target.sent.trim(m) && m.entries.empty() && is_busy(m.to)) {
    return;  // the responses to what is on its way will tell
  }
  // The library's window counts messages, and a message may be of any size.
  const bool congested =
      target.loading >= 2 * node_.settings.inflight ||
      node_.env.network.backlog(m.to) > 2 * node_.settings.entry_bytes * node_.settings.inflight;
  if (congested ||
      ((peers_.would_drop_entries(m.to) || guard_.may_misread_log(m.to)) && m.has_data()) ||
      (!m.entries.empty() && m.index + 1 < node_.index.first())) {
    target.needs_progress |= m.type == Type::kProgress;
    // The library goes back to what is acknowledged, and trim() skips ahead.
    node_.library->unreachable(m.to);
    return;
  }
  target.sent.add(m);
  std::vector<StoredEntry> entries;
  entries.reserve(m.entries.size());
  for (const Entry& entry : m.entries) {
    entries.push_back(node_.index.at(entry.index));
  }
  const bool hot =
      entries.empty() || (node_.index.is_recent(entries.front().index) &&
                          entries.front().start + node_.settings.hot_bytes >= node_.index.end());
  auto payload = std::make_shared<Payload>();
  auto finish = [this, payload, m = std::move(m)]() mutable {
    if (!payload->failed) {
      if (m.type == Type::kAppend) {
        m.payload = payload->bytes;
      }
      if (guard_.holds_back(m)) {
        peers_[m.to].sent = {};
        node_.library->unreachable(m.to);
        return;
      }
      transmit(m);
      return;
    }
    node_.library->unreachable(m.to);
    const Entry& bad = *payload->failed;
    if (m.term != node_.led_term) {
      return;
    }
    if (!bad.in_log() && bad.index >= node_.index.first() && node_.can_refetch()) {
      node_.damage = "a change in the Raft log is damaged";
      return;
    }
    if (bad.start < node_.env.log.bounds().min) {
      return;
    }
    if (unsent_.note(node_.env.log, bad.start, bad.kind == Kind::kData, node_.now)) {
      node_.env.broker.log(
          TENON_LOG_ERROR,
          fmt::format(
              "the log is damaged behind offset {} and is not sent to node {}", bad.start, m.to));
    }
    if (bad.kind == Kind::kData) {
      node_.env.log.report_damage(bad.start, bad.length, bad.crc);
    }
  };
  if (hot && target.loading == 0) {
    // What was written a moment ago is left to the receiver to verify.
    if (entries.empty() || entries.front().index <= applier_.commit()) {
      *payload = load_payload(node_.env, entries, true);
    } else if (const LoadedEntries wanted{
                   node_.now, entries.front().index, entries.back().index, entries.back().term};
               loaded_ == wanted) {
      payload->bytes = loaded_payload_;
    } else {
      *payload = load_payload(node_.env, entries, false);
      loaded_ = payload->failed ? LoadedEntries{} : wanted;
      loaded_payload_ = payload->bytes;
    }
    finish();
    return;
  }
  ++target.loading;
  node_.env.workers.offload(
      Workers::kRead,
      [this, payload, entries = std::move(entries)] {
        *payload = load_payload(node_.env, entries, true);
      },
      [&target, finish = std::move(finish)]() mutable {
        TENON_CHECK(target.loading > 0, "more messages are loaded than were asked for");
        --target.loading;
        finish();
      });
}

void Sender::send_base(Message m) {
  if (m.index + 1 != node_.index.first()) {
    node_.library->base_sent(m.to, false);
    return;
  }
  m.start = node_.index.start();
  auto snapshot = std::make_shared<std::optional<std::string>>();
  const auto work = [this, snapshot, start = m.start] {
    try {
      *snapshot = node_.env.broker.export_snapshot(start);
    } catch (const Failure& failure) {
      node_.env.broker.log(TENON_LOG_WARN,
                           fmt::format("no base could be made: {}", failure.what()));
    }
  };
  node_.env.workers.offload(Workers::kApply, work, [this, snapshot, m]() mutable {
    if (m.term != node_.led_term) {
      return;
    }
    // If retention took the segment meanwhile, the snapshot may lack some of its queues.
    const bool valid = snapshot->has_value() && node_.env.log.bounds().min <= m.start;
    if (valid) {
      // The library ignores a base that does not name its receiver.
      m.members = node_.members();
      if (!node_.keeps(Rule::kCurrentMembersInBase)) {
        std::erase_if(m.members.list, [&](const Member& member) { return !member.voter; });
      }
      m.payload = Bytes::of(std::move(**snapshot));
      transmit(m);
    }
    if (node_.keeps(Rule::kReportBaseSent)) {
      node_.library->base_sent(m.to, valid);  // it asks again if the base is lost
    }
  });
}

void Sender::transmit(Message& m) {
  const Member* member = node_.members().find(m.to);
  m.from = node_.settings.node;
  m.group = node_.state.group;
  m.from_disk = node_.state.disk;
  if (m.tells_capabilities()) {
    m.capabilities = guard_.own();
  }
  m.to_disk = member != nullptr ? member->disk : peers_.of(m.to).disk;
  if (const std::string address = peers_.address_of(m.to);
      !address.empty() && node_.settings.name_of(m.to) != node_.name()) {
    node_.env.network.send(address, m);
  }
}

}  // namespace tenon::raft
